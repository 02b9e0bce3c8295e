package serve

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/ui"
)

func TestPageFollowsShopFile(t *testing.T) {
	env := map[string]string{"OUTBOX_DSN": "sqlite:" + cmdtest.File(t, "")}
	file := filepath.Join(t.TempDir(), "shop.yaml")
	l := &pageList{
		scope: scope.Scope{Config: file}, p: &cli.Process{Getenv: func(name string) string { return env[name] }},
		pools: make(shopfile.Pools), lists: make(map[string][]ui.Member), log: slog.New(slog.DiscardHandler),
	}
	defer l.close()
	for _, step := range [][2]string{{"prefix: one", "one"}, {"prefix: two", "two"}, {"unknown: key", "two"}} {
		cmdtest.WriteFile(t, file, "outboxes: {a: {dsn-env: OUTBOX_DSN, "+step[0]+"}}")
		l.refresh(t.Context())
		<-l.done
		if got := l.members(t.Context()); len(got) != 1 || got[0].Outbox.Tables().Prefix != step[1] {
			t.Errorf("after %q, the page lists %+v, want one outbox with the prefix %s", step[0], got, step[1])
		}
	}
}
