package tail

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/postgres"
)

func TestWALLevel(t *testing.T) {
	for _, c := range []struct {
		level, effective string
		standby, ok      bool
	}{
		{"logical", "", false, true},
		{"replica", "", false, false},
		{"replica", "replica", false, true},
		{"replica", "logical", true, true},
		{"logical", "replica", true, false},
		{"minimal", "minimal", false, false},
	} {
		if err := decodable(c.level, c.effective, c.standby); (err == nil) != c.ok {
			t.Errorf("%+v: got %v, want ok = %t", c, err, c.ok)
		}
	}
}

func TestNewRefuses(t *testing.T) {
	db, err := postgres.Open("postgres://localhost/nobody")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	wake, tables := func() {}, dialect.Tables{Prefix: "outbox"}
	for what, made := range map[string]func() (*Tail, error){
		"db":              func() (*Tail, error) { return New(nil, tables, wake, Config{}) },
		"prefix":          func() (*Tail, error) { return New(db, dialect.Tables{}, wake, Config{}) },
		"wake":            func() (*Tail, error) { return New(db, tables, nil, Config{}) },
		"Config.Every":    func() (*Tail, error) { return New(db, tables, wake, Config{Every: 1}) },
		"Config.RetryMin": func() (*Tail, error) { return New(db, tables, wake, Config{RetryMin: -1}) },
		"Config.RetryMax": func() (*Tail, error) { return New(db, tables, wake, Config{RetryMax: 1}) },
	} {
		if _, err := made(); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("got %v, want an error that names %q", err, what)
		}
	}
}
