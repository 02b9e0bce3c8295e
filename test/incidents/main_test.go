package incidents

import (
	"os"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// bin is the folder of the outbox command, once a test has built it.
var bin string

var build = sync.OnceValue(func() (err error) {
	if bin, err = os.MkdirTemp("", "incidents"); err != nil {
		return err
	}
	return cmdtest.Build(bin)
})

func TestMain(m *testing.M) {
	code := optin.Main(m)
	_ = os.RemoveAll(bin)
	os.Exit(code)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
