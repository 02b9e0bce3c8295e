package receive

import (
	"context"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// An encoder turns messages into rows, with the receiver's limits. It adds no headers and no revisions.
// Only Enqueue knows how, so it is an outbox whose store hands the rows back.
type encoder struct{ outbox *outbox.Outbox }

func newEncoder(o *outbox.Outbox, maxPayload int) (encoder, error) {
	twin, err := outbox.New(o.DB(), encoderDialect{o.Dialect()}, outbox.Config{
		Lanes: o.Tables().Lanes, Limits: outbox.Limits{Payload: maxPayload, Headers: maxHeaders},
	})
	return encoder{twin}, err
}

// rows does no I/O.
func (e encoder) rows(ctx context.Context, messages []outbox.Message) ([]dialect.Message, error) {
	var tx encoderTx
	_, err := e.outbox.Enqueue(ctx, &tx, messages...)
	return tx.rows, err
}

type (
	encoderDialect struct{ dialect.Dialect }
	encoderStore   struct{ dialect.Store }
	encoderTx      struct {
		dialect.Tx
		rows []dialect.Message
	}
)

func (encoderDialect) Bind(dialect.Tables) (dialect.Store, error) { return encoderStore{}, nil }

func (encoderStore) Insert(_ context.Context, tx dialect.Tx, rows []dialect.Message) error {
	tx.(*encoderTx).rows = rows
	return nil
}
