package broker

import (
	"context"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/publish/file"
	"github.com/outbox-suite/outbox/relay"
)

// StopWhenClosed wraps a publisher to standard output so that it calls stop once the reader is
// gone. It returns any other publisher as it is.
func StopWhenClosed(publisher relay.Publisher, stop context.CancelCauseFunc) relay.Publisher {
	if s, ok := publisher.(*file.Stream); ok {
		return untilClosed{s, stop}
	}
	return publisher
}

// untilClosed embeds the concrete type, so that the relay still finds the optional interfaces.
type untilClosed struct {
	*file.Stream
	stop context.CancelCauseFunc
}

// Publish implements [relay.Publisher].
func (u untilClosed) Publish(ctx context.Context, messages []relay.Message) []error {
	errs := u.Stream.Publish(ctx, messages)
	for _, err := range errs {
		if readerIsGone(err) {
			u.stop(cli.ErrClosed)
		}
	}
	return errs
}

// Unwrap shows the relay what kind of publisher this is.
func (u untilClosed) Unwrap() relay.Publisher { return u.Stream }
