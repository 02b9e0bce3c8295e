// Package command is the outbox command as a library, for a program that adds a database engine:
//
//	func main() {
//		command.Main(command.Engine{Scheme: "acme", Dialect: acme.New(), Open: acme.Open})
//	}
//
// The program has every command, engine and broker of cmd/outbox. See docs/internals/writing-an-engine.md.
package command

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"regexp"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/commands"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
)

// An Engine is a further database engine.
type Engine struct {
	// Scheme begins the engine's DSNs, as in acme://user:password@host/database. It is in lower
	// case, and no other engine or broker may have it.
	Scheme string
	// Dialect is the engine's dialect. If it has a built-in engine's name, it also gets that engine's
	// benchmark baseline and its tail.
	Dialect dialect.Dialect
	// Open returns a new pool for a DSN. Like [sql.Open], it should not connect. The command removes
	// the DSN and its passwords from the error of Open, but not from the pool's errors.
	Open func(dsn string) (*sql.DB, error)
	// Embedded means that the database is a local file. Its DSN is then acme:path, and Open gets
	// only the path.
	Embedded bool
}

// Main runs the process's command line with the built-in engines and the given ones, and exits.
// Some commands start the program again, so call Main with the same engines whatever the arguments are.
func Main(engines ...Engine) {
	for _, e := range engines {
		if err := e.check(); err != nil {
			fmt.Fprintf(os.Stderr, "outbox: cannot add engine %q: %v\n", e.Scheme, err)
			os.Exit(cli.ExitFailed)
		}
		if e.Embedded {
			database.AddEmbedded(e.Scheme, e.Dialect, e.Open)
		} else {
			database.AddServer(e.Scheme, e.Dialect, e.Open)
		}
	}
	acceptNegativeSerials()
	conformance.Child(database.Reopen) // does not return in a child process of the suite
	commands.Program().Main()
}

var validScheme = regexp.MustCompile(`^[a-z][a-z0-9+.-]*$`)

// check reports why e cannot be added.
func (e Engine) check() error {
	switch {
	case !validScheme.MatchString(e.Scheme):
		return errors.New("its Scheme is not valid: begin with a-z, and use only a-z, 0-9 and +.-")
	case taken(e.Scheme):
		return errors.New("its Scheme is taken: choose one that no engine or broker has")
	case e.Dialect == nil:
		return errors.New("its Dialect is nil")
	case e.Open == nil:
		return errors.New("its Open is nil")
	}
	return nil
}

// taken reports whether a scheme has a meaning already. The demo reads env:NAME as a variable.
func taken(scheme string) bool {
	_, err := database.EngineNamed(scheme)
	return err == nil || broker.HasScheme(scheme) || scheme == "env"
}
