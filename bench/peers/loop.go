package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
)

// loop is the hand-written relay. It locks, publishes and marks a batch in one transaction.
type loop struct {
	mark string // the UPDATE or DELETE, without its WHERE

	engine *engine
	db     wsql.Beginner
	tuning
}

func (l loop) open(ctx context.Context, d *database, t tuning) (_ queue, err error) {
	l.engine, l.tuning = d.engine, t
	l.db, err = d.fastPool(ctx, "")
	return l, err
}

func (l loop) pool() wsql.Beginner { return l.db }

func (l loop) create(ctx context.Context) error {
	for _, statement := range l.engine.table {
		if _, err := l.db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

func (l loop) send(ctx context.Context, events ...event) error {
	var rows []string
	var args []any
	for _, e := range events {
		marks := "?, ?"
		if l.engine == postgresEngine {
			marks = fmt.Sprintf("$%d, $%d", len(args)+1, len(args)+2)
		}
		rows, args = append(rows, "('t', 'x', '{}', "+marks+")"), append(args, e.key(), e.payload())
	}
	return inTx(ctx, l.db, sql.LevelDefault, func(tx wsql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO messages (topic, type, headers, message_key, payload) VALUES "+strings.Join(rows, ", "), args...)
		return err
	})
}

func (l loop) relay(ctx context.Context, b *broker, stop <-chan struct{}) error {
	for {
		var ids []int64
		// MySQL's default level would lock gaps and block producers.
		err := inTx(ctx, l.db, sql.LevelReadCommitted, func(tx wsql.Tx) (err error) {
			if ids, err = l.publish(ctx, tx, b); err != nil || len(ids) == 0 {
				return err
			}
			where, args := l.among(ids)
			_, err = tx.ExecContext(ctx, l.mark+where, args...)
			return err
		})
		if err != nil {
			return err
		}
		b.marked.Add(int64(len(ids)))
		if len(ids) < l.batch {
			select {
			case <-stop:
				return nil
			case <-time.After(l.poll):
			}
		}
	}
}

func (l loop) publish(ctx context.Context, tx wsql.Tx, b *broker) (ids []int64, err error) {
	rows, err := tx.QueryContext(ctx, fmt.Sprintf(`SELECT id, topic, message_key, type, headers, payload, created_at
		FROM messages WHERE published_at IS NULL ORDER BY id LIMIT %d %s`, l.batch, l.engine.lock))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	var (
		id                        int64
		topic, key, kind, headers string
		payload                   []byte
		created                   any
	)
	for rows.Next() {
		if err := rows.Scan(&id, &topic, &key, &kind, &headers, &payload, &created); err != nil {
			return nil, err
		}
		b.publish(payload)
		ids = append(ids, id)
	}
	return ids, nil
}

func (l loop) among(ids []int64) (where string, args []any) {
	if l.engine == postgresEngine {
		return " WHERE id = ANY($1)", []any{ids}
	}
	var list []byte
	for _, id := range ids {
		list = strconv.AppendInt(append(list, ','), id, 10)
	}
	return " WHERE id IN (" + string(list[1:]) + ")", nil
}
