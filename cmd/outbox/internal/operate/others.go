package operate

import (
	"context"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
)

// tellOthersIf names the schema's other outboxes if a command has found nothing in o. It ignores errors.
//
// A command only names them. They may belong to other services, so it must not guess that they are meant.
func tellOthersIf(ctx context.Context, p *cli.Process, o *database.Opened, foundNothing bool) {
	if !foundNothing {
		return
	}
	if _, others := o.Neighbors(ctx); others != "" {
		p.Tell("other outboxes, not searched: %s\n", others)
	}
}
