package conformance

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

// future stands for any optional interface, including one that is added later.
type future interface{ Future() }

type fullStore struct {
	dialect.Dialect
	dialect.Store
	dialect.Sweeper
}

func (a fullStore) Bind(dialect.Tables) (dialect.Store, error) { return a, nil }
func (fullStore) Future()                                      {}

func TestHooksKeepOptionalInterfaces(t *testing.T) {
	fault := errors.New("hooked")
	s, err := hooked(fullStore{}, hooks{before: func(context.Context, op) error { return fault }}).Bind(dialect.Tables{})
	if err != nil {
		t.Fatal(err)
	}
	sweeper, ok := dialect.As[dialect.Sweeper](s)
	if !ok || !implements[future](s) || implements[dialect.Waker](s) {
		t.Fatal("the hooks change the store's optional interfaces")
	}
	if _, err := sweeper.PollAbove(t.Context(), nil, "", dialect.Floors{}, 1); !errors.Is(err, fault) {
		t.Errorf("PollAbove bypasses the hooks: %v", err)
	}
}

// The code must use dialect.As, because a type assertion does not find the optional interfaces of a wrapped store.
func TestOptionalInterfacesAreFoundByAs(t *testing.T) {
	assertion := regexp.MustCompile(`\.\(dialect\.\w+\)`)
	for _, folder := range []string{"..", "../relay", "../inbox"} {
		files, _ := filepath.Glob(folder + "/*.go")
		if len(files) == 0 {
			t.Errorf("%s has no Go files", folder)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			text = bytes.ReplaceAll(text, []byte(".(dialect.Rounder)"), nil) // a wrapper must implement it itself
			if found := assertion.Find(text); found != nil && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s has %s: use dialect.As", file, found)
			}
		}
	}
}
