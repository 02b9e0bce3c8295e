package consumer

import (
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/configerr"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// An outbox words its remedies for the caller of outbox.New or of the command. The caller of Open
// has other settings, and may not set a prefix at all.

const choosePrefix = "choose other names with --prefix or Config.Prefix"

var remediesOfOpen = strings.NewReplacer(
	choosePrefix, "choose another Config.Name",
	"and its relay another prefix, as with --prefix billing", "another Config.Name",
	"another prefix", "another Config.Name",
	"--schema or Config.Schema", "Config.Outbox.Schema",
	"lanes is set to", "Config.Outbox.Lanes is set to",
)

// adviseOpen rewords an outbox's remedies for the caller of [Open]. It returns nil for nil.
func adviseOpen(err error) error {
	if err == nil {
		return nil
	}
	return configerr.Reword(err, shell.Reword(err.Error(), remediesOfOpen))
}

// advise makes the remedies of err fit the way in which c was made.
func (c *Consumer) advise(err error) error {
	if c.opened {
		return adviseOpen(err)
	}
	return err
}

// migrateError explains why [Open] could not migrate o. It suggests the command unless that would fail in the same way.
func (c Config) migrateError(o *outbox.Outbox, err error) error {
	err = fmt.Errorf("cannot create or upgrade its tables: %w", err)
	_, wrongLanes := errors.AsType[*dialect.LanesError](err)
	nameTaken := strings.Contains(err.Error(), choosePrefix)
	if wrongLanes || nameTaken {
		return err
	}
	tables, lanes := shell.Place{Flags: shell.Selector(o.Tables())}, ""
	if c.Outbox != nil && c.Outbox.Lanes != 0 {
		lanes = fmt.Sprint("--lanes ", c.Outbox.Lanes)
	}
	return fmt.Errorf("%w; if this user lacks the rights, the tables' owner can run %s, and apply the output of %s",
		err, tables.Command("migrate", lanes), tables.After("schema --grants"))
}
