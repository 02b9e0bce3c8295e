package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/sqlite"
)

// On an engine that refuses to read its log, a scenario checks that catch-up and verify refuse, and then cannot apply.
func TestUnsoundLogIsRefused(t *testing.T) {
	r := results(t, unsound{sqlite.New()}, "CatchUp/NoKeyGoesBack")[0]
	if r.Status != conformance.Skipped || !r.NotApplicable || !strings.Contains(r.Reason, "commits appear late") {
		t.Errorf("got %v with the reason %q, want it skipped with the engine's", r, r.Reason)
	}
}

type (
	unsound      struct{ dialect.Dialect }
	unsoundStore struct{ dialect.Store }
)

func (d unsound) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return unsoundStore{s}, err
}

func (s unsoundStore) SQL() dialect.SQL {
	described := s.Store.SQL()
	described.CheckLog = func(context.Context, dialect.DB) error {
		return fmt.Errorf("%w: commits appear late", errors.ErrUnsupported)
	}
	return described
}
