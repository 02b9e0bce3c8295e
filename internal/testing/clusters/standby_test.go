package clusters_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/postgres"
)

// Each node streams from the previous node, and a primary's commits wait for its standby. A node's
// clients connect to the first primary that they find, starting at their own node. So after the first
// promotion, the old and the new primary each have a relay and a producer.
func TestPromotedStandby(t *testing.T) {
	nodes := newNodes(t, "OUTBOX_IMAGE_POSTGRES_18")
	dsn := func(nodes ...*node) string {
		var hosts []string
		for _, n := range nodes {
			hosts = append(hosts, n.host+":5432")
		}
		return fmt.Sprintf("postgres://postgres:%s@%s/postgres?sslmode=disable", password, strings.Join(hosts, ","))
	}
	c := &cluster{
		nodes: nodes, dialect: postgres.New(), open: postgres.Open,
		dsn:     func(i int) string { return dsn(nodes[i:]...) + "&target_session_attrs=read-write" },
		promote: func(n *node) { n.exec("SELECT pg_promote() WHERE pg_is_in_recovery()") },
		recover: (*node).kill, // an old primary must not return
		working: [...][]int{whole: {0}, cut: {1}, recovered: {0, 1}, killed: {0, 1, 2}},
	}
	for i, n := range nodes {
		create := "echo $PGPASSWORD | initdb --no-sync --auth=password --pwfile=/dev/stdin && " +
			"echo host all,replication all samenet password >$PGDATA/pg_hba.conf"
		if i > 0 {
			create = "pg_basebackup --no-sync --checkpoint=fast --write-recovery-conf --pgdata=$PGDATA --host=" + nodes[i-1].forPeer
		}
		standby := "*"
		if i == len(nodes)-1 {
			standby = ""
		}
		n.start("export PGPASSWORD="+password, "&&", create, "&&",
			"postgres -F -h '*' --wal-keep-size=1GB --synchronous-standby-names='"+standby+"'")
		n.db = c.pool(t, dsn(n))
		n.exec("SELECT 1")
	}
	c.migrate(t)
	testFaults(t, c)
}
