package conformance

import "github.com/outbox-suite/outbox/dialect"

// wrapped returns a dialect that passes each of d's stores through wrap.
func wrapped(d dialect.Dialect, wrap func(dialect.Store) dialect.Store) dialect.Dialect {
	return &wrappedDialect{d, wrap}
}

type wrappedDialect struct {
	dialect.Dialect
	wrap func(dialect.Store) dialect.Store
}

// Bind implements [dialect.Dialect].
func (d *wrappedDialect) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	if err != nil {
		return nil, err
	}
	return d.wrap(s), nil
}
