package serve

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/operators/shell"
)

func TestReceiversAdviceNamesTheDatabase(t *testing.T) {
	const hint = "`outbox status --prefix billing`"
	var out strings.Builder
	log := advising(slog.New(slog.NewTextHandler(&out, nil)), shell.Place{Flags: " --dsn sqlite:/b.db --prefix billing"})
	log.With("consumer", "billing").WarnContext(t.Context(), "full", "remedy", hint, "topic", hint)
	for _, want := range []string{"consumer=billing", "remedy=\"`outbox status --dsn sqlite:/b.db --prefix billing`\"", `topic="` + hint + `"`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %s: %s", want, out.String())
		}
	}
}
