package shell

import (
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// AnyDSN is the flag for a database whose DSN the reader must fill in.
const AnyDSN = " --dsn DSN"

// InShop returns the flags that choose an outbox of a shop file, each after a space.
func InShop(file, name string) string {
	return " --config " + Quote(file) + " --outbox " + Quote(name)
}

// A Place says how a command line reaches an outbox.
type Place struct {
	Engine string
	Tables dialect.Tables
	// Flags choose the outbox, each after a space. Those of [Selector] rely on OUTBOX_DSN.
	Flags string
}

// Address is like the function [Address]. It also completes the commands that cannot take p.Flags.
func (p Place) Address(text string) string {
	text = Address(text, Selector(p.Tables))
	text = Address(text, p.Flags)
	if !namesDatabase(p.Flags) {
		return text
	}
	return suggestion.ReplaceAllStringFunc(text, func(command string) string {
		begun := strings.TrimSuffix(command, "`")
		switch {
		case namesDatabase(command):
		case strings.HasPrefix(command, "`outbox schema"):
			return begun + " --engine " + Quote(p.Engine) + "`"
		case strings.HasPrefix(command, "`outbox move --to "):
			return begun + " --from DSN`"
		}
		return command
	})
}

// AddressAll calls [Place.Address] for each text, in place.
func (p Place) AddressAll(texts []string) []string {
	for i := range texts {
		texts[i] = p.Address(texts[i])
	}
	return texts
}

// AddressError is [Place.Address] for an error's text. It returns err itself if that suggests no command.
func (p Place) AddressError(err error) error {
	if err == nil {
		return nil
	}
	return withText(err, p.Address(err.Error()))
}
