package outbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/expiry"
	"github.com/outbox-suite/outbox/internal/reserved"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

// A copier replays done messages under new ids; see ReplayOptions.NewIDs.
type copier struct {
	o        *Outbox
	search   *sqlkey.Search
	viewer   dialect.Viewer
	contents dialect.ContentViewer
	dryRun   bool
}

func (o *Outbox) newCopier(dryRun bool) (*copier, error) {
	search, lists := sqlkey.New(o.store, o.db, "")
	viewer, views := dialect.As[dialect.Viewer](o.store)
	contents, shows := dialect.As[dialect.ContentViewer](o.store)
	if !lists || !views || !shows {
		return nil, fmt.Errorf("replay (%s): the engine cannot give messages new ids: %w", o.dialect.Name(), errors.ErrUnsupported)
	}
	return &copier{o, search, viewer, contents, dryRun}, nil
}

// copyBytes bounds the payloads of one step.
const copyBytes = 4 << 20

// step is like [dialect.Operator.Replay].
func (c *copier) step(ctx context.Context, db dialect.DB, f dialect.Filter, at *dialect.Cursor, limit int) (n int, next *dialect.Cursor, err error) {
	list, next, err := c.search.NextDone(ctx, f, *at, limit)
	var copies []dialect.Message
	for i, size := 0, 0; i < len(list) && err == nil; i++ {
		// The id depends only on the original and on when the replay began, so a resumed replay copies nothing twice.
		id := uuid.NewSHA1(list[i].ID, fmt.Append(nil, at.Begun))
		if !slices.ContainsFunc(copies, func(m dialect.Message) bool { return m.ID == id }) {
			var m *dialect.Message
			if m, err = c.copyOf(ctx, &list[i], id, len(f.IDs) > 0); m != nil {
				copies, size = append(copies, *m), size+len(m.Payload)
			}
		}
		if err == nil && len(copies) > 0 && (size >= copyBytes || i == len(list)-1) {
			if err = c.insert(ctx, db, copies); err == nil {
				n, copies, size = n+len(copies), nil, 0
			}
		}
	}
	return n, next, err
}

// copyOf returns the copy of a message, or nil if it needs none. A copy is copied again only if it is named.
func (c *copier) copyOf(ctx context.Context, d *sqlkey.Done, id uuid.UUID, named bool) (*dialect.Message, error) {
	if rows, err := c.viewer.ViewMessage(ctx, c.o.db, id); len(rows) > 0 || err != nil {
		return nil, err
	}
	content, found, err := c.contents.ViewContent(ctx, c.o.db, d.ID, !c.dryRun)
	headers := make(map[string]string)
	if !found || json.Unmarshal([]byte(content.Headers), &headers) != nil || headers == nil || headers[reserved.ReplayOf] != "" && !named {
		return nil, err // it was purged or erased, or no relay could publish it
	}
	delete(headers, expiry.Header)
	headers[reserved.ReplayOf] = uuid.UUID(d.ID).String()
	encoded, err := json.Marshal(headers)
	m := &dialect.Message{
		Lane: dialect.LaneOfID(id, c.o.tables.Lanes), ID: id, Topic: d.Topic, Key: d.Key, Type: d.Type,
		ContentType: content.ContentType, Payload: content.Payload, Headers: string(encoded),
	}
	if m.KeyHash.Valid = d.Key.Valid; d.Key.Valid {
		m.KeyHash.V = dialect.KeyHash(d.Key.V)
		m.Lane = dialect.LaneOfKey(m.KeyHash.V, c.o.tables.Lanes)
	}
	return m, err
}

func (c *copier) insert(ctx context.Context, db dialect.DB, copies []dialect.Message) error {
	if c.dryRun {
		return nil
	}
	tx, end, err := dialect.Begin(ctx, c.o.dialect, db, nil)
	if err != nil {
		return err
	}
	defer end.Rollback() //nolint:errcheck // it does nothing after a commit, and an earlier error matters more
	if err := c.o.store.Insert(ctx, tx, copies); err != nil {
		return err
	}
	return end.Commit()
}
