package serve

import (
	"context"
	"log/slog"

	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// advising returns a logger that tells a receiver's suggested commands where the outbox is.
func advising(log *slog.Logger, place shell.Place) *slog.Logger {
	return slog.New(adviser{log.Handler(), place})
}

type adviser struct {
	slog.Handler
	place shell.Place
}

func (a adviser) Handle(ctx context.Context, r slog.Record) error {
	addressed := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for attr := range r.Attrs {
		if attr.Key == "remedy" || attr.Key == "acknowledge" { // other attributes may hold users' text
			attr = slog.String(attr.Key, a.place.Address(attr.Value.String()))
		}
		addressed.AddAttrs(attr)
	}
	return a.Handler.Handle(ctx, addressed)
}

func (a adviser) WithAttrs(attrs []slog.Attr) slog.Handler {
	return adviser{a.Handler.WithAttrs(attrs), a.place}
}

func (a adviser) WithGroup(name string) slog.Handler {
	return adviser{a.Handler.WithGroup(name), a.place}
}
