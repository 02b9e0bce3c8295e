package shop

import (
	"errors"
	"strings"
	"unicode"

	"github.com/outbox-suite/outbox/internal/operators/schemaglob"
	"github.com/outbox-suite/outbox/relay"
)

// SchemaName stands for the name of an outbox's schema in Source and Prefix of [Entry.Relay].
const SchemaName = "{schema}"

// relayFor returns the relay's configuration for one schema of e.
func (e *Entry) relayFor(schema string) (relay.Config, error) {
	cfg := e.Relay
	// Brokers give other characters a meaning, or refuse them.
	odd := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != '-' }
	switch {
	case schema == "" && strings.Contains(cfg.Source+cfg.Prefix, SchemaName):
		return cfg, errors.New("schema is missing, but source or prefix has " + SchemaName + ": give a schema, or write the name")
	case strings.Contains(cfg.Prefix, SchemaName) && strings.ContainsFunc(schema, odd):
		return cfg, errors.New("schema has a character that is no letter, digit, - or _, so it cannot be in a prefix: give the outbox an entry with its own prefix")
	}
	cfg.Source = strings.ReplaceAll(cfg.Source, SchemaName, schemaglob.InSource(schema))
	cfg.Prefix = strings.ReplaceAll(cfg.Prefix, SchemaName, schema)
	return cfg, nil
}
