package database

import (
	"cmp"
	"context"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	shellword "github.com/outbox-suite/outbox/internal/operators/shell"
)

// Opened is an outbox with the result of inspecting its database.
type Opened struct {
	*outbox.Outbox
	Engine Engine
	Found  dialect.Inspection
	Name   string // in its shop, if it has one
	flags  string // choose it in a suggested command
	inShop bool
	whole  bool // see At
	logs   bool // Check logs its warnings
}

// Connect completes the result of t.Prepare. It fails unless the database is ready.
func (o *Opened) Connect(ctx context.Context, t Target) error {
	ready, err := Server{DSN: t.DSN, Engine: o.Engine, DB: o.DB()}.Open(ctx, t)
	if err == nil {
		*o = *ready
	}
	return err
}

// Reserve raises the bound of a server's pool to n connections.
func (o *Opened) Reserve(n int) {
	if bound := o.DB().Stats().MaxOpenConnections; o.Engine.File == nil && 0 < bound && bound < n {
		o.DB().SetMaxOpenConns(n)
		o.DB().SetMaxIdleConns(n)
	}
}

// Limit bounds the pool to n connections.
func (o *Opened) Limit(n int) {
	if o.Engine.File != nil { // more connections would only wait for the file's lock
		n = min(n, cmp.Or(o.DB().Stats().MaxOpenConnections, n))
	}
	o.DB().SetMaxOpenConns(n)
	o.DB().SetMaxIdleConns(n)
}

// Close closes the database. It ignores the error because no write is pending.
func (o *Opened) Close() { _ = o.DB().Close() }

// CheckFound is like [outbox.Outbox.Check] for an inspection that was just made. Only if that has findings does it
// inspect again, for Check to word the problems and log the warnings.
func (o *Opened) CheckFound(ctx context.Context, in dialect.Inspection) error {
	if len(o.Problems(in)) == 0 && (len(in.Warnings) == 0 || !o.logs) {
		return nil
	}
	return o.Outbox.Check(ctx)
}

// checked returns o if its database is ready, and closes it otherwise.
func (o *Opened) checked(ctx context.Context) (*Opened, error) {
	if err := o.SuggestPrefix(ctx, o.AddressError(o.CheckFound(ctx, o.Found))); err != nil {
		o.Close()
		return nil, err
	}
	return o, nil
}

// onlyOutdated reports whether an older schema is the only problem.
func (o *Opened) onlyOutdated() bool {
	return 0 < o.Found.Version && o.Found.Version < len(o.Schema()) && len(o.Problems(o.Found)) == 1
}

// Selector returns the flag that selects o in its shop, followed by a space, or "".
func (o *Opened) Selector() string {
	if o.Name == "" {
		return ""
	}
	return "--outbox " + shellword.Visible(shellword.Quote(o.Name)) + " "
}

// Flags returns the flags that choose o in a suggested command.
func (o *Opened) Flags() string { return o.flags }

// PageFlags is like Flags, for the web page.
func (o *Opened) PageFlags() string { return o.Engine.PageFlags(o.Place()) }

// JoinShop gives o its name in a shop, and the flags that choose it there.
func (o *Opened) JoinShop(name, flags string) { o.Name, o.flags = name, flags }

// Place returns how a suggested command reaches o.
func (o *Opened) Place() shellword.Place {
	return shellword.Place{Engine: o.Engine.Name, Tables: o.Tables(), Flags: o.Flags()}
}

// Address completes the commands that text suggests, so that they work on o.
func (o *Opened) Address(text string) string { return o.Place().Address(text) }

// AddressError is like Address for an error's text.
func (o *Opened) AddressError(err error) error { return o.Place().AddressError(err) }

// Failed describes an error of the store.
func (o *Opened) Failed(op string, err error) error {
	return &outbox.Error{Op: op, Engine: o.Dialect().Name(), Class: o.Dialect().Classify(err), Err: err}
}
