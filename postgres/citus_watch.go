package postgres

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

var _ optional.Prober = (*citusWatch)(nil)

// citusWatchSettingsSQL follows watchSettingsSQL. The first setting lets Citus pass on a statement whole if all its schemas
// are on one node. Without it the results are the same, but each subquery takes a round trip.
const citusWatchSettingsSQL = `
SELECT set_config(name, value, $1::boolean) FROM (VALUES
    ('citus.enable_non_colocated_router_query_pushdown', 'on'),
    ('citus.node_connection_timeout', '2s'), ('statement_timeout', '2500ms')) AS s (name, value)
WHERE current_setting(name, true) IS NOT NULL`

const (
	// citusWatchTimeout ends the session if statement_timeout has not ended a statement. To cancel one, the coordinator
	// waits for the worker without a limit. The next session has no connection to that worker, and connecting does time out.
	citusWatchTimeout = 3 * time.Second
	// citusWatchSize is the most outboxes in a statement. A worker plans it anew each time.
	citusWatchSize = 50
)

// locateOutboxesSQL finds the workers of the tables with the names in $1. It reads only the coordinator's catalog.
const locateOutboxesSQL = `
SELECT n.nspname::text, c.relname::text, pg_table_is_visible(c.oid), w.nodename, w.nodeport::text
FROM pg_catalog.pg_class AS c
JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_dist_shard AS s ON s.logicalrelid = c.oid
JOIN pg_catalog.pg_dist_placement AS p ON p.shardid = s.shardid
JOIN pg_catalog.pg_dist_node AS w ON w.groupid = p.groupid
WHERE c.relname = ANY ($1::text[]::name[]) AND w.groupid <> 0 AND w.noderole = 'primary' AND (SELECT ` + primarySQL + `)`

const reachNodeSQL = `SELECT 1 WHERE pg_catalog.citus_check_connection_to_node($1::text, $2::text::int)`

// citusWatch is the watch on Citus. Each statement concerns one node, and none goes to a worker that is lost.
type citusWatch struct {
	*watch
	nodes map[metaTable]citusNode
	// lost holds the workers that did not answer. Each channel delivers when its worker may be tried again.
	lost map[citusNode]<-chan time.Time
}

// A citusNode is a worker's address. The zero value is the coordinator.
type citusNode struct{ host, port string }

// A metaTable stands for an outbox in the catalog. An empty schema means the search path.
type metaTable struct{ schema, name string }

func metaTableOf(t dialect.Tables) metaTable { return metaTable{t.Schema, t.Prefix + "_meta"} }

func (w *citusWatch) isLost(node citusNode) bool { return w.lost[node] != nil }

// Probe implements [optional.Prober].
func (w *citusWatch) Probe(ctx context.Context, outboxes []dialect.Tables) (map[dialect.Tables]error, error) {
	if err := w.locate(ctx, outboxes); err != nil {
		return nil, err
	}
	unreachable := make(map[dialect.Tables]error)
	for node, indexes := range w.byNode(outboxes) {
		if err := w.reach(ctx, node); err != nil {
			return nil, err
		}
		if !w.isLost(node) {
			continue
		}
		why := fmt.Errorf("its Citus worker %s does not answer the coordinator", net.JoinHostPort(node.host, node.port))
		for _, i := range indexes {
			unreachable[outboxes[i]] = why
		}
	}
	return unreachable, nil
}

// locate records where the outboxes are now.
func (w *citusWatch) locate(ctx context.Context, outboxes []dialect.Tables) error {
	ctx, cancel := context.WithTimeout(ctx, citusWatchTimeout)
	defer cancel()
	var names []string
	for _, t := range outboxes {
		names = append(names, metaTableOf(t).name)
	}
	type placement struct {
		metaTable
		citusNode
		visible bool
	}
	into := func(p *placement) []any { return []any{&p.schema, &p.name, &p.visible, &p.host, &p.port} }
	found, err := query(ctx, w.looks.Session, into, locateOutboxesSQL, slices.Compact(names))
	if err != nil {
		return err
	}
	w.nodes = make(map[metaTable]citusNode)
	for _, p := range found {
		w.nodes[p.metaTable] = p.citusNode
		if p.visible {
			w.nodes[metaTable{name: p.name}] = p.citusNode
		}
	}
	return nil
}

// lostWait is the time between two tries of a lost worker. A try of a silent one holds up the watch.
const lostWait = 10 * time.Second

// reach tries a worker, unless it was lost only a moment ago, and records whether it answers.
func (w *citusWatch) reach(ctx context.Context, node citusNode) error {
	if node == (citusNode{}) {
		return nil
	}
	wait := time.Second // the first failure may come from an old connection to a worker that is back
	if w.isLost(node) {
		select {
		case <-w.lost[node]:
			wait = lostWait
		default:
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, citusWatchTimeout)
	defer cancel()
	answers, err := w.numbers(ctx, reachNodeSQL, node.host, node.port)
	delete(w.lost, node)
	if len(answers) == 0 {
		w.lost[node] = time.After(wait)
	}
	return err
}

// byNode returns the indexes of the outboxes on each node.
func (w *citusWatch) byNode(outboxes []dialect.Tables) map[citusNode][]int {
	indexes := make(map[citusNode][]int)
	for i, t := range outboxes {
		node := w.nodes[metaTableOf(t)]
		indexes[node] = append(indexes[node], i)
	}
	return indexes
}

// inParts calls do with the indexes of outboxes that share a node. It leaves out a worker that is lost, or turns out to be.
func (w *citusWatch) inParts(ctx context.Context, outboxes []dialect.Tables, do func(ctx context.Context, part []int) error) error {
	for node, indexes := range w.byNode(outboxes) {
		for part := range slices.Chunk(indexes, citusWatchSize) {
			if w.isLost(node) {
				break
			}
			call, cancel := context.WithTimeout(ctx, citusWatchTimeout)
			err := do(call, part)
			cancel()
			if err == nil {
				continue
			}
			sessionErr := w.reach(ctx, node)
			if sessionErr != nil || !w.isLost(node) {
				return err
			}
		}
	}
	return nil
}

func (w *citusWatch) Look(ctx context.Context, outboxes []dialect.Tables) ([]int, error) {
	var work []int
	err := w.inParts(ctx, outboxes, func(ctx context.Context, part []int) error {
		found, err := w.watch.Look(ctx, elementsAt(outboxes, part))
		work = append(work, elementsAt(part, found)...)
		return err
	})
	slices.Sort(work)
	return work, err
}

func (w *citusWatch) Renew(ctx context.Context, beats []dialect.Heartbeat) (bool, error) {
	outboxes := make([]dialect.Tables, len(beats))
	for i, b := range beats {
		outboxes[i] = b.Tables
	}
	renewed := 0
	err := w.inParts(ctx, outboxes, func(ctx context.Context, part []int) error {
		n, err := w.renew(ctx, forCitus.Replace(watchRenewSQL), elementsAt(beats, part))
		renewed += n
		return err
	})
	return renewed == len(beats), err
}

func elementsAt[T any](list []T, indexes []int) []T {
	elements := make([]T, len(indexes))
	for i, index := range indexes {
		elements[i] = list[index]
	}
	return elements
}
