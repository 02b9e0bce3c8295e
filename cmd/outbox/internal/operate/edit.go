package operate

import (
	"context"
	"errors"
	"flag"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// editHelp is the part of requeue's help that explains --payload-file.
const editHelp = ``

// editFlags holds the flags with which requeue replaces a payload.
type editFlags struct{ given bool }

func (e *editFlags) flags(*flag.FlagSet) {}

// An editRequest holds requeue's other flags.
type editRequest struct {
	scope          *scope.Scope
	filter         outbox.Filter
	limit          int
	by             actor
	dryRun, asJSON bool
}

func (e *editFlags) run(context.Context, *cli.Process, editRequest) error {
	return errors.ErrUnsupported
}
