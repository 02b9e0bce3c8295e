package secret_test

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

func TestURL(t *testing.T) {
	address := "nats://app:hunter2@host:"
	_, err := url.Parse(address + "port") // an invalid port
	for _, err := range []error{err, fmt.Errorf("connect: %w", err)} {
		if !strings.Contains(err.Error(), "hunter2") {
			t.Fatalf("the test's error %v lacks the password, so the test would prove nothing", err)
		}
		if got := secret.RedactURL(err); got == nil || strings.Contains(got.Error(), "hunter2") {
			t.Errorf("URL returned %v, want an error without the password", got)
		}
	}
	other := errors.New("no url")
	if got := secret.RedactURL(other); got != other { //nolint:errorlint // the error must be the identical value
		t.Errorf("URL changed an error without a URL to %v", got)
	}
	if got := secret.RedactURL(nil); got != nil {
		t.Errorf("URL(nil) = %v, want nil", got)
	}
}

func TestTorn(t *testing.T) {
	for dsn, want := range map[string]bool{
		"postgres://app:secret@host:1/db":              false,
		"postgres://app:sec%40ret@host/db%40x?a=b@c&d": false,
		"postgres://host/db":                           false,
		"postgres://":                                  false,
		"host=h password=a@b@c":                        false,
		"app:a@b@tcp(host)/db":                         false,
		"postgres://app:sec@ret@host/db":               true,
		"postgres://app:sec/ret@host/db":               true,
		"postgres://app:/secret@host/db":               true,
		"postgres://app:sec?ret@host/db":               true,
		"postgres://app:sec?a=b&ret@host/db":           true,
		"postgres://app:sec#ret@host/db":               true,
	} {
		if got := secret.Torn(dsn); got != want {
			t.Errorf("Torn(%s) = %v, want %v", dsn, got, want)
		}
	}
}

func TestTornAfterHost(t *testing.T) {
	for dsn, want := range map[string]bool{
		"mysql://app@tenant:sec@ret@host/db": false,
		"mysql://app:sec@r/et@host/db":       true,
	} {
		if got := secret.TornAfterHost(dsn); got != want {
			t.Errorf("TornAfterHost(%s) = %v, want %v", dsn, got, want)
		}
	}
}
