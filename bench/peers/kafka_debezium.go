package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// A connector is Debezium's outbox event router, with the table that Debezium's documentation gives. Its
// payload is text, which spares the server from parsing JSON.
type connector struct {
	t      *kafkaTrial
	db     *sql.DB
	config map[string]string // nil once the connector exists
}

// openDebezium returns a connector that polls at this interval, with large batches and compression. With 0,
// it keeps the defaults of Debezium and of Kafka's producer.
func openDebezium(poll time.Duration) pipelineOpener {
	return func(ctx context.Context, t *kafkaTrial) (_ pipeline, err error) {
		if err := t.startConnect(ctx); err != nil {
			return nil, err
		}
		c, name := &connector{t: t}, t.db.schema
		// The table looks empty, so the producers' DELETE would scan all its dead rows.
		if c.db, err = t.db.pool("&enable_seqscan=off"); err != nil {
			return nil, err
		}
		if c.config, err = connectorConfig(t.db.dsn, name, poll); err != nil {
			return nil, err
		}
		t.db.dropLater(ctx, "DROP PUBLICATION IF EXISTS "+name)
		t.db.cleanups = append(t.db.cleanups, func() error { return c.remove(context.WithoutCancel(ctx)) })
		_, err = c.db.ExecContext(ctx, `
			CREATE TABLE events (id uuid PRIMARY KEY, aggregatetype varchar(255) NOT NULL,
				aggregateid varchar(255) NOT NULL, type varchar(255) NOT NULL, payload text);
			CREATE PUBLICATION `+name+` FOR TABLE events WITH (publish = 'insert')`)
		return c, err
	}
}

// connectorConfig returns the configuration of a connector. Its schema, slot, publication and topic have the given name.
func connectorConfig(dsn, name string, poll time.Duration) (map[string]string, error) {
	server, err := pgx.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	config := map[string]string{
		"connector.class":             "io.debezium.connector.postgresql.PostgresConnector",
		"database.hostname":           server.Host,
		"database.port":               strconv.Itoa(int(server.Port)),
		"database.user":               server.User,
		"database.password":           server.Password,
		"database.dbname":             server.Database,
		"topic.prefix":                name,
		"plugin.name":                 "pgoutput",
		"slot.name":                   name,
		"publication.name":            name,
		"publication.autocreate.mode": "disabled",
		"table.include.list":          name + ".events",
		"snapshot.mode":               "no_data",
		"key.converter":               "org.apache.kafka.connect.storage.StringConverter",
		"value.converter":             "org.apache.kafka.connect.storage.StringConverter",
		"producer.override.acks":      "all",

		"transforms":             "outbox",
		"transforms.outbox.type": "io.debezium.transforms.outbox.EventRouter",
		"transforms.outbox.route.topic.replacement":           name,
		"transforms.outbox.table.fields.additional.placement": "type:header",
	}
	if server.TLSConfig == nil {
		config["database.sslmode"] = "disable"
	}
	if poll > 0 {
		maps.Copy(config, map[string]string{
			"poll.interval.ms":                   strconv.FormatInt(poll.Milliseconds(), 10),
			"max.batch.size":                     "8192",
			"max.queue.size":                     "32768",
			"producer.override.linger.ms":        "0",
			"producer.override.batch.size":       "262144",
			"producer.override.compression.type": "snappy",
		})
	}
	return config, nil
}

// Send deletes the rows in the transaction that inserts them. The connector reads them from the log.
func (c *connector) Send(ctx context.Context, messages ...outbox.Message) error {
	var ids []uuid.UUID
	var keys, payloads []string
	for _, m := range messages {
		ids, keys, payloads = append(ids, m.ID), append(keys, m.Key), append(payloads, string(m.Payload))
	}
	insert, remove, args := `INSERT INTO events VALUES ($1, 't', $2, 'x', $3)`, `DELETE FROM events WHERE id = $1`, []any{ids[0], keys[0], payloads[0]}
	if len(messages) > 1 {
		insert = `INSERT INTO events SELECT id, 't', key, 'x', payload FROM unnest($1::uuid[], $2::text[], $3::text[]) AS m (id, key, payload)`
		remove, args = `DELETE FROM events WHERE id = ANY($1)`, []any{ids, keys, payloads}
	}
	return trial.InTx(ctx, c.db.BeginTx, sql.TxOptions{}, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, insert, args...); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, remove, args[0])
		return err
	})
}

// start returns once a new connector has its position in the log.
func (c *connector) start(ctx context.Context) (*process, error) {
	w := c.t.connect
	if c.config == nil {
		return w.process, w.call(ctx, "PUT", c.path()+"/resume", nil)
	}
	if err := w.call(ctx, "PUT", c.path()+"/config", c.config); err != nil {
		return nil, err
	}
	c.config = nil
	return w.process, c.awaitSlot(ctx, true)
}

func (c *connector) stop(ctx context.Context) error {
	if err := c.t.connect.call(ctx, "PUT", c.path()+"/stop", nil); err != nil {
		return err
	}
	return c.awaitSlot(ctx, false)
}

func (c *connector) path() string { return "/connectors/" + c.t.db.schema }

// awaitSlot waits until the connector streams from its slot, or until nothing does.
func (c *connector) awaitSlot(ctx context.Context, want bool) error {
	return c.t.connect.until(ctx, func(ctx context.Context) error {
		if want && c.t.connect.hasFailed(ctx, c.path()) {
			return errFailed
		}
		var streams bool
		if err := c.db.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid
			WHERE slot_name = current_schema AND (state <> 'startup' OR NOT $1))`, want).Scan(&streams); err != nil || streams == want {
			return err
		}
		return fmt.Errorf("the connector's stream is active: %v", streams)
	})
}

// remove deletes the connector and its slot, which would otherwise retain the server's log for good.
func (c *connector) remove(ctx context.Context) (err error) {
	if c.config == nil {
		err = c.t.connect.call(ctx, "DELETE", c.path(), nil)
	}
	err = errors.Join(err, c.awaitSlot(ctx, false))
	_, dropErr := c.db.ExecContext(ctx, `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = current_schema`)
	return errors.Join(err, dropErr)
}
