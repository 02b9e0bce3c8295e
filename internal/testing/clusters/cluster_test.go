package clusters_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// The stages of [testFaults].
const (
	whole     = iota
	cut       // node 0 is cut off
	recovered // node 0 has rejoined, or its clients have switched to another node
	killed    // node 1 is dead
	stages
)

// A cluster is three running nodes and the functions that operate them.
type cluster struct {
	nodes   []*node
	dialect dialect.Dialect
	open    func(dsn string) (*sql.DB, error)
	dsn     func(node int) string // for a node's relay and producer
	promote func(*node)           // makes a node writable after another has failed
	recover func(*node)           // deals with the node that was cut off
	working [stages][]int         // the nodes whose relay and producer must make progress
}

func (c *cluster) pool(t *testing.T, dsn string) *sql.DB {
	db, err := c.open(dsn)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func (c *cluster) outbox(t *testing.T, dsn string) *outbox.Outbox {
	box, err := outbox.New(c.pool(t, dsn), c.dialect, outbox.Config{Lanes: 4})
	must(t, err)
	return box
}

// migrate creates the outbox and the business tables, and waits until all nodes have them.
func (c *cluster) migrate(t *testing.T) {
	box := c.outbox(t, c.dsn(0))
	eventually(t, func(ctx context.Context) error {
		_, err := box.Migrate(ctx)
		return err
	})
	c.nodes[0].exec(
		"CREATE TABLE IF NOT EXISTS account (id int PRIMARY KEY, version int NOT NULL)",
		"CREATE TABLE IF NOT EXISTS entry (id char(36) PRIMARY KEY, account int NOT NULL, version int NOT NULL)",
		"DELETE FROM account",
		"INSERT INTO account VALUES (0, 0), (1, 0), (2, 0), (3, 0), (4, 0)",
	)
	for _, n := range c.nodes {
		n.await("SELECT COUNT(*) FROM account", "5")
	}
}

// accounts is the number of rows in table account. Each is a key.
const accounts = 5
