package receive

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/reserved"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// record records the ids in the inbox, and returns the first message of each new one.
func (r *Receiver) record(ctx context.Context, tx *sql.Tx, messages []message) ([]outbox.Message, error) {
	first := make(map[string]int, len(messages))
	for i := range slices.Backward(messages) {
		first[messages[i].ID.String()] = i
	}
	ids := slices.Sorted(maps.Keys(first)) // all instances lock in the same order
	isNew, err := sqlstore.RecordAll(ctx, r.outbox.Store(), tx, reserved.Receipts, ids)
	if err == nil {
		err = r.dropRecorded(ctx, tx, reserved.Names(r.outbox.Tables().Prefix, r.cfg.Name)[1:], ids, isNew) // the handlers' records
	}
	if err != nil {
		return nil, err
	}
	keep := make([]bool, len(messages))
	for i, id := range ids {
		keep[first[id]] = isNew[i]
	}
	fresh := make([]outbox.Message, 0, len(ids))
	for i := range messages {
		if keep[i] {
			fresh = append(fresh, messages[i].Message)
		}
	}
	return fresh, nil
}

// dropRecorded clears isNew for the ids that are recorded under any of the names.
func (r *Receiver) dropRecorded(ctx context.Context, tx *sql.Tx, names, ids []string, isNew []bool) error {
	recorder, ok := dialect.As[optional.Recorder](r.outbox.Store())
	if !ok || !slices.Contains(isNew, true) {
		return nil
	}
	for _, name := range names {
		recorded, err := recorder.RecordedAll(ctx, tx, name, ids)
		if err != nil {
			return err
		}
		for i := range isNew {
			isNew[i] = isNew[i] && !recorded[i]
		}
	}
	return nil
}

// inInbox reports which ids the inbox has. It takes up to [optional.MaxRecorded], and records nothing.
func (r *Receiver) inInbox(ctx context.Context, some []uuid.UUID) (found map[uuid.UUID]bool, err error) {
	if len(some) == 0 {
		return found, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found = make(map[uuid.UUID]bool)
	names := reserved.Names(r.outbox.Tables().Prefix, r.cfg.Name)
	if _, ok := dialect.As[optional.Recorder](r.outbox.Store()); !ok || len(some) == 1 {
		for _, id := range some {
			for i := 0; i < len(names) && !found[id] && err == nil; i++ {
				found[id], err = r.outbox.Store().Recorded(ctx, r.outbox.DB(), names[i], id.String())
			}
		}
		return found, err
	}
	ids := slices.Compact(slices.Sorted(slices.Values(uuid.UUIDs(some).Strings())))
	isNew := slices.Repeat([]bool{true}, len(ids))
	tx, end, err := dialect.Begin(ctx, r.outbox.Dialect(), r.outbox.DB(), nil)
	if err != nil {
		return nil, err
	}
	defer end.Rollback() //nolint:errcheck // the transaction only reads
	err = r.dropRecorded(ctx, tx, names, ids, isNew)
	for i, id := range ids {
		found[uuid.MustParse(id)] = !isNew[i]
	}
	return found, err
}

// dropFormer returns the messages without the events that an older release has stored under their bare UUID.
func (r *Receiver) dropFormer(ctx context.Context, messages []message) ([]message, error) {
	var ids []uuid.UUID
	for i := range messages {
		if messages[i].former != uuid.Nil {
			ids = append(ids, messages[i].former)
		}
	}
	stored, err := r.inInbox(ctx, ids)
	if len(stored) == 0 || err != nil {
		return messages, err
	}
	rest := make([]message, 0, len(messages))
	for _, m := range messages {
		if stored[m.former] {
			// The inbox does not know the source, but the message does, as long as it is kept.
			headers, err := r.headersOf(ctx, m.former)
			if err != nil {
				return nil, err
			}
			if origin := headers["origin"]; origin == "" || origin == m.Headers["origin"] {
				continue
			}
		}
		rest = append(rest, m)
	}
	return rest, nil
}

// headersOf returns the headers of a stored message. They are nil if it is gone or erased, or the engine cannot show them.
func (r *Receiver) headersOf(ctx context.Context, id uuid.UUID) (headers map[string]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	content, _, err := r.outbox.Content(ctx, id, false)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, err
	}
	_ = json.Unmarshal([]byte(content.Headers), &headers) // an erased message has no JSON
	return headers, nil
}
