package pgtest

import (
	"encoding/json"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// Explained is a statement that the server has run.
type Explained struct {
	Text     string `json:"Query Text"`
	Plan     Node
	Settings map[string]string // those that differ from the defaults
}

// A Node is part of a plan.
type Node struct {
	Table string  `json:"Relation Name"`
	Cost  float64 `json:"Total Cost"`
	Plans []Node
}

// Scans counts the nodes that read a table or its index.
func (n Node) Scans() (count int) {
	if n.Table != "" {
		count++
	}
	for _, child := range n.Plans {
		count += child.Scans()
	}
	return count
}

// Explain gives f a pool of one session that reports its plans. The result calls run, and returns its statements.
func Explain(f *storetest.Fixture) func(run func() error) []Explained {
	config, err := pgx.ParseConfig(f.DSN)
	f.OK(err)
	var plans []string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if _, plan, ok := strings.Cut(n.Message, "plan:\n"); ok {
			plans = append(plans, plan)
		}
	}
	db := stdlib.OpenDB(*config)
	db.SetMaxOpenConns(1)
	f.Cleanup(func() { _ = db.Close() })
	if _, err := db.ExecContext(f.Context(), `LOAD 'auto_explain'`); err != nil {
		f.Skipf("the test needs a superuser and the module auto_explain: %v", err)
	}
	f.DB = db
	f.Exec(`SET auto_explain.log_min_duration = 0; SET auto_explain.log_level = notice;
		SET auto_explain.log_format = json; SET auto_explain.log_settings = on`)
	return func(run func() error) []Explained {
		plans = nil
		f.OK(run())
		f.Is("the server has reported a plan", len(plans) > 0, true)
		list := make([]Explained, len(plans))
		for i, plan := range plans {
			f.OK(json.Unmarshal([]byte(plan), &list[i]))
		}
		return list
	}
}
