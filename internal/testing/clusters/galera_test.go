package clusters_test

import (
	"strings"
	"testing"
)

func TestGalera(t *testing.T) {
	c := multiPrimary(newNodes(t, "OUTBOX_IMAGE_MARIADB_11_8"))
	const state = "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'wsrep_local_state_comment'"
	var members []string
	for i, n := range c.nodes {
		server := "mariadbd --no-defaults --datadir=/var/lib/mysql --socket=/tmp/socket" // copies the first node's data
		if i == 0 {
			server = "MARIADB_ROOT_PASSWORD=" + password + " entrypoint"
		}
		n.start(server, mysqlFlags,
			"--innodb-log-file-size=16M --binlog-format=ROW --innodb-autoinc-lock-mode=2",
			"--wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-provider-options=gcache.size=32M",
			"--wsrep-node-address="+n.forPeer, "--wsrep-cluster-address=gcomm://"+strings.Join(members, ","))
		n.db = c.pool(t, c.dsn(i))
		n.await(state, "Synced")
		members = append(members, n.forPeer)
	}
	c.recover = func(n *node) {
		n.reconnect()
		n.await(state, "Synced")
	}
	c.migrate(t)
	testAcrossNodes(t, c, "wsrep_sync_wait=1")
	testFaults(t, c)
}
