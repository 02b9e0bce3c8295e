package waiting

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

const (
	waitLine = "waiting for the database"
	password = "hunter2-m4rk3r"

	exitOK     = 0
	exitFailed = 1
)

// waiters are the commands that check one database at their start.
var waiters = []string{
	"relay --publish discard:",
	"relay --publish discard: --sleep 1h",
	"receive --name billing --from http://127.0.0.1:0#unsigned=true",
}

// hangsUp returns the address of a listener that closes every connection.
func hangsUp(t *testing.T) string { return storetest.Listen(t, func(net.Conn) {}) }

// statusOf returns the status with which url answers.
func statusOf(t *testing.T, url string) int {
	t.Helper()
	response, err := http.Get(url) //nolint:noctx // the test's timeout bounds it
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

// startWaiting starts a command, and checks that it is alive but not ready while its database is away.
func startWaiting(t *testing.T, s *cmdtest.Shell, line string) (p *cmdtest.Running, base string) {
	t.Helper()
	p = s.Go(strings.Fields(line + " --wait-for-database --http 127.0.0.1:0")...)
	p.Logs(waitLine)
	base = "http://" + regexp.MustCompile(`address=(\S+)`).FindStringSubmatch(p.Err.String())[1]
	for path, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/metrics": http.StatusServiceUnavailable} {
		status := statusOf(t, base+path)
		if status != want {
			t.Errorf("%s: %s answers %d during the wait, want %d", line, path, status, want)
		}
	}
	return p, base
}

// endsAtOnce runs a command with --wait-for-database that must fail without waiting.
func endsAtOnce(t *testing.T, s *cmdtest.Shell, line, want string) {
	t.Helper()
	p := s.Go(strings.Fields(line + " --wait-for-database")...)
	p.Await("the command to end or wait", func() bool { return p.Ended() || strings.Contains(p.Err.String(), waitLine) })
	if r := p.Stop(); r.Code == exitOK || strings.Contains(r.Err, waitLine) || !strings.Contains(r.Err, want) {
		t.Errorf("%s ended with %v, want a failure with %q and no wait", line, r, want)
	}
}

func TestWaitOnEveryDriver(t *testing.T) {
	level.Long(t, "builds the command")
	address := hangsUp(t)
	for _, scheme := range []string{"postgres", "mysql", "sqlserver", "oracle"} {
		t.Run(scheme, func(t *testing.T) {
			s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": fmt.Sprintf("%s://app:%s@%s/shop", scheme, password, address)})
			for _, line := range waiters {
				s.Says(exitFailed, line)
				p, _ := startWaiting(t, s, line)
				if r := p.Stop(); r.Code != exitOK || !strings.Contains(r.Err, "stopped") || strings.Contains(r.Err, password) {
					t.Errorf("%s: a stop during the wait ended with %v, want exit code 0, a last line and no password", line, r)
				}
			}
			s.Says(exitFailed, waiters[0]+" --wait-for-database --until-empty --timeout 50ms", "no answer from the database within 50ms")
		})
	}
}

// A wrong flag does not wait for the database.
func TestWaitRefusesWrongFlags(t *testing.T) {
	level.Long(t, "builds the command")
	s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": "mysql://app:secret@" + hangsUp(t) + "/shop"})
	for line, want := range map[string]string{
		"relay --publish nonsense:":                          "publisher is unknown",
		waiters[0] + " --lease 1ms":                          "--lease must be at least 1s",
		waiters[0] + " --prefix " + strings.Repeat("p", 200): "prefix",
		waiters[0] + " --http 9464":                          "write host:port",
		waiters[0] + " --tail":                               "tail is set",
		waiters[0] + " --listen":                             "listen is set",
		waiters[0] + " --dsn sqlite:no/such/folder":          "does not exist",
		waiters[1] + " --lease 1ms":                          "--lease must be at least 1s",
		waiters[2] + " --max-payload 1":                      "--max-payload must be",
	} {
		endsAtOnce(t, s, line, want)
	}
	endsAtOnce(t, s, "receive --name billing --from http://"+hangsUp(t)+"#unsigned=true", "choose another address")
	endsAtOnce(t, s, "relay --until-empty --config shop.yaml", "leave out --wait-for-database")
	s.Env["OUTBOX_UI_TOKEN"] = "short"
	endsAtOnce(t, s, waiters[0]+" --http 127.0.0.1:0", "OUTBOX_UI_TOKEN")
}

func TestWaitOnServers(t *testing.T) {
	level.Long(t, "builds the command")
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			db := dbtest.New(t, engine, optin.Servers(t, engine)[0].DSN)
			with := func(dsn string) *cmdtest.Shell {
				return cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn})
			}
			direct := with(db.DSN)
			direct.OK("", "migrate")
			network, err := proxy.Listen(t.Context(), dsns.Parse(db.DSN).Host)
			if err != nil {
				t.Fatal(err)
			}
			defer network.Close()
			for _, line := range slices.Backward(waiters) { // the receiver comes first, since it refuses a producer's outbox
				if strings.HasPrefix(line, "relay") {
					db.Do(t, "DELETE FROM outbox_receiver")
					direct.OK(`{"topic":"orders","type":"order.placed","data":{}}`, "enqueue")
				}
				network.Refuse(true)
				p, base := startWaiting(t, with(dsns.WithHost(db.DSN, network.Addr())), line)
				network.Refuse(false)
				p.Await("readiness", func() bool { return statusOf(t, base+"/readyz") == http.StatusOK })
				if strings.HasPrefix(line, "relay") {
					p.Await("the message", func() bool { return direct.Status("ready") == 0 })
				}
				if r := p.Stop(); r.Code != exitOK {
					t.Errorf("%s ended with %v, want exit code 0", line, r)
				}

				endsAtOnce(t, direct, line+" --prefix missing", "outbox migrate")
				endsAtOnce(t, with(dsns.WithUser(db.DSN, "nobody", "wrong")), line, "nobody")
				endsAtOnce(t, with(dsns.WithDatabase(db.DSN, "nowhere")), line, "nowhere")
				endsAtOnce(t, with(dsns.With(db.DSN, "no_such_setting", "1")), line, "no_such_setting")
			}
			// The server has no TLS, or a certificate that it made itself.
			options := [][]string{{"tls", "true"}}
			if engine == "postgres" {
				options = [][]string{{"sslmode", "verify-full"}, {"channel_binding", "require"}, {"client_encoding", "MULE_INTERNAL"}}
			}
			for _, option := range options {
				endsAtOnce(t, with(dsns.With(db.DSN, option...)), waiters[0], "")
			}

			// A connection may break at any step of the login and the check.
			for step := 1; step <= 6; step++ {
				network.CutAt(step, step%2 == 0)
				with(dsns.WithHost(db.DSN, network.Addr())).Says(exitOK, waiters[0]+" --wait-for-database --until-empty")
			}
		})
	}
}
