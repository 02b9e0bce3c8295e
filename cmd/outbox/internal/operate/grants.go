package operate

import (
	"flag"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// grantFlags holds the flags that go with schema --grants.
type grantFlags struct {
	plain bool
	names map[string]string // by flag
}

func (g *grantFlags) define(fs *flag.FlagSet) {
	g.names = map[string]string{}
	fs.BoolVar(&g.plain, "plain", false, "print only GRANT statements, without the blocks for the routines and Citus")
	g.defineName(fs, "role", "the `name` of a user or role that gets the privileges of all four roles")
	for _, role := range sqlstore.Roles {
		g.defineName(fs, role+"-role", "the `name` of the "+role+"'s user or role; default: --role, or outbox_"+role)
	}
	g.defineName(fs, sqlstore.ReaderRole+"-role", "the `name` of a user or role that may only read the messages, for catch-up and verify; default: none")
	g.defineName(fs, sqlstore.SubscriberRole+"-role", "the `name` of a user or role that may read the finished messages of every topic, and report its progress; default: none")
}

func (g *grantFlags) defineName(fs *flag.FlagSet, flagName, usage string) {
	fs.Func(flagName, usage, func(name string) error {
		g.names[flagName] = name
		return nil
	})
}

func (g *grantFlags) given() bool { return g.plain || len(g.names) > 0 }

func (g *grantFlags) options() dialect.GrantOptions {
	names := map[string]string{}
	for _, role := range sqlstore.Roles {
		for _, flagName := range []string{"role", role + "-role"} {
			if name, ok := g.names[flagName]; ok {
				names[role] = name
			}
		}
	}
	for _, role := range sqlstore.OptionalRoles {
		if name, ok := g.names[role+"-role"]; ok {
			names[role] = name
		}
	}
	return dialect.GrantOptions{Names: names, Plain: g.plain}
}

func printGrants(p *cli.Process, e database.Engine, store *engine.Engine, flags grantFlags, asJSON bool) error {
	switch {
	case store.Granter == nil && e.File == nil:
		return cli.Usagef("%s has no script of grants", e.Name)
	case store.Granter == nil:
		return cli.Usagef("%s has no users to grant anything to: use file permissions instead", e.Name)
	}
	script, err := store.Granter.Grants(flags.options())
	if err != nil {
		return cli.Usage(err)
	}
	return printScript(p, script, asJSON)
}
