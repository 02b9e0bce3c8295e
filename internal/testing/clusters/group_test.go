package clusters_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"
)

func TestGroupReplication(t *testing.T) {
	c := multiPrimary(newNodes(t, "OUTBOX_IMAGE_MYSQL_9_7"))
	var seeds []string
	for _, n := range c.nodes {
		seeds = append(seeds, n.forPeer+":33061")
	}
	group := uuid.NewString()
	start := func(i int, flags string) {
		n := c.nodes[i]
		n.start("rm -f /run/mysqld/*.lock; MYSQL_ROOT_PASSWORD="+password, "entrypoint", mysqlFlags, flags,
			fmt.Sprint("--server-id=", i+1), "--report-host="+n.forPeer,
			"--sync-binlog=0 --gtid-mode=ON --enforce-gtid-consistency --plugin-load-add=group_replication.so",
			"--group-replication-single-primary-mode=OFF --group-replication-enforce-update-everywhere-checks",
			"--group-replication-start-on-boot=OFF --group-replication-autorejoin-tries=0",
			"--group-replication-communication-stack=XCOM --group-replication-recovery-get-public-key",
			"--group-replication-group-name="+group,
			"--group-replication-local-address="+seeds[i], "--group-replication-group-seeds="+strings.Join(seeds, ","))
	}
	for i, n := range c.nodes {
		start(i, "")
		n.db = c.pool(t, c.dsn(i)+"?readTimeout=2m")
	}
	const state = "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"
	join := func(n *node) {
		n.exec("STOP GROUP_REPLICATION", "START GROUP_REPLICATION USER = 'root', PASSWORD = '"+password+"'")
		n.await(state, "ONLINE")
	}
	for i, n := range c.nodes {
		n.exec("RESET BINARY LOGS AND GTIDS", fmt.Sprint("SET GLOBAL group_replication_bootstrap_group = ", i == 0))
		join(n)
		n.exec("SET GLOBAL group_replication_bootstrap_group = false")
	}
	c.recover = func(n *node) {
		c.nodes[1].await("SELECT COUNT(*) FROM performance_schema.replication_group_members", "2")
		// Restart the server. Stopping only the plugin would race with the node's expulsion from the group.
		n.kill()
		n.reconnect()
		start(0, "--super-read-only") // otherwise it would accept writes before it has joined
		join(n)
	}
	c.migrate(t)
	testAcrossNodes(t, c, "group_replication_consistency=%27BEFORE%27")
	testFaults(t, c)
}
