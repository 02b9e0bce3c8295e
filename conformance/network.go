package conformance

import (
	"database/sql"

	"github.com/outbox-suite/outbox/internal/harness/proxy"
)

// proxied returns a TCP proxy to the server and a pool that uses it. The proxy closes after the
// scenario. The scenario must list Networked in its Needs.
func (t *trial) proxied() (*proxy.Proxy, *sql.DB) {
	p := t.newProxy()
	db, err := t.target.Network.Open(t.ctx, p.Addr())
	t.must(err, "open through the proxy")
	t.proxiedDBs.Store(db, true)
	return p, t.adopt(db)
}

// newProxy starts a TCP proxy to the server.
func (t *trial) newProxy() *proxy.Proxy {
	p, err := proxy.Listen(t.ctx, t.target.Network.Address)
	t.must(err, "start a proxy")
	t.onCleanup(p.Close)
	return p
}
