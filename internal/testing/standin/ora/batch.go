package ora

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// A batch runs statements in one round trip. It prepares them once per session, because
// parsing and planning cost more than running.
type batch struct {
	pipeline *pgconn.Pipeline
	prepared map[string]string // the session's
	added    map[string]string // these join prepared if the batch succeeds
}

func (c *session) newBatch(ctx context.Context) batch {
	return batch{c.pg.StartPipeline(ctx), c.prepared, make(map[string]string)}
}

// add queues a statement. It prepares only those with a qualified name: PostgreSQL
// would not notice that a new table hides a public synonym.
func (b batch) add(text string, p params) {
	if !strings.Contains(text, `"."`) {
		b.pipeline.SendQueryParams(text, p.values, p.oids, p.formats, nil)
		return
	}
	key := fmt.Sprint(text, p.oids)
	name := cmp.Or(b.prepared[key], b.added[key])
	if name == "" {
		name = rand.Text()
		b.added[key] = name
		b.pipeline.SendPrepare(name, text, p.oids)
	}
	b.pipeline.SendQueryPrepared(name, p.values, p.formats, nil)
}

// run returns a result for each statement, or the first error.
func (b batch) run() (results []*pgconn.Result, err error) {
	for err = b.pipeline.Sync(); err == nil; {
		var answer any
		switch answer, err = b.pipeline.GetResults(); answer := answer.(type) {
		case *pgconn.ResultReader:
			fields := slices.Clone(answer.FieldDescriptions())
			result := answer.Read()
			result.FieldDescriptions = fields // Read omits them if there are no rows
			results, err = append(results, result), result.Err
		case *pgconn.PipelineSync:
			maps.Copy(b.prepared, b.added)
			return results, b.pipeline.Close()
		}
	}
	_ = b.pipeline.Close() // err is the cause
	return nil, err
}
