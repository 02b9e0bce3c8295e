package shell

import (
	"path/filepath"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// AnyDSN begins the flags of a database whose DSN the reader must fill in.
const AnyDSN = " --dsn DSN"

// Selector returns the flags that choose these tables, each after a space. The default tables need none.
func Selector(t dialect.Tables) (flags string) {
	if t.Schema != "" {
		flags += " --schema " + Quote(t.Schema)
	}
	if t.Prefix != "" && t.Prefix != "outbox" {
		flags += " --prefix " + Quote(t.Prefix)
	}
	return inSentence(flags)
}

// Shop returns the flag that names a shop file from any folder, after a space.
func Shop(file string) string {
	if abs, err := filepath.Abs(file); err == nil {
		file = abs
	}
	return " --config " + Quote(file)
}

// InShop returns the flags that choose an outbox of a shop file, each after a space.
func InShop(file, name string) string { return Shop(file) + " --outbox " + Quote(name) }

// A Place says how a command line reaches an outbox.
type Place struct {
	Engine string
	Tables dialect.Tables
	// Flags choose the outbox, each after a space. Those of [Selector] rely on OUTBOX_DSN.
	Flags string
}

// Command returns a command for the outbox. The flags' values must come from [Quote], or be one of the blanks.
func (p Place) Command(name, flags string, blanks ...string) Command {
	return p.command(strings.TrimSpace(name+p.Flags+" "+flags), blanks)
}

// After is like [Place.Command], with the outbox's flags at the end.
func (p Place) After(words string) Command { return p.command(words+p.Flags, nil) }

func (p Place) command(words string, blanks []string) Command {
	if strings.HasPrefix(p.Flags+" ", AnyDSN+" ") {
		blanks = append([]string{"DSN"}, blanks...)
	}
	return Command{Visible("outbox " + words), blanks}
}
