package command

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/publish/nats"
)

// natsServer starts a server with a stream for the subjects "shop.>".
func natsServer(t *testing.T) (addr string, js jetstream.JetStream) {
	t.Helper()
	return natsServerWith(t, &server.Options{Username: "app", Password: "hunter2"}, natsgo.UserInfo("app", "hunter2"))
}

func natsServerWith(t *testing.T, o *server.Options, login ...natsgo.Option) (addr string, js jetstream.JetStream) {
	t.Helper()
	o.Host, o.Port, o.JetStream, o.StoreDir, o.NoLog, o.NoSigs = "127.0.0.1", -1, true, t.TempDir(), true, true
	s, err := server.NewServer(o)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	nc, err := natsgo.Connect(s.ClientURL(), login...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	if js, err = jetstream.New(nc); err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"shop.>"}}); err != nil {
		t.Fatal(err)
	}
	return s.Addr().String(), js
}

func TestRelayToNATS(t *testing.T) {
	addr, js := natsServer(t)
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a", "b")
	s.Env["OUTBOX_NATS_USER"], s.Env["OUTBOX_NATS_PASSWORD"] = "app", "hunter2"
	s.OK("", "relay", "--publish", "nats://"+addr+"/?prefix=shop.&stream=SHOP&window=10", "--until-empty", "--source", "/shop")

	s.Env["OUTBOX_NATS_PASSWORD"] = "wrong"
	path := cmdtest.PasswordFile(t)
	s.EnqueueKeys("orders", 1, "a")
	s.EnqueueKeys("nowhere", 1, "lost")
	r := s.Run(nil, "relay", "--publish", "nats://127.0.0.1:1,"+addr+"?prefix=shop.&password_file="+path, "--until-empty")
	if r.Code != 0 || s.Status("dead") != 0 {
		t.Errorf("want exit code 0 and no dead messages, got %v", r)
	}
	s.EnqueueKeys("nowhere", 1, "lost")
	r = s.Run(nil, "relay", "--publish", "nats://app:hunter2@"+addr+"?missing_grace=1ms", "--until-empty")
	if r.Code != 0 || s.Status("dead") != 1 || !strings.Contains(r.Err, "no stream takes subject") || strings.Contains(r.Err, "hunter2") {
		t.Errorf("got %d dead messages, want 1, exit code 0, and the cause but no password in the log: %v", s.Status("dead"), r)
	}

	stream, err := js.Stream(t.Context(), "SHOP")
	if err != nil {
		t.Fatal(err)
	}
	const want = 8
	if n := stream.CachedInfo().State.Msgs; n != want {
		t.Fatalf("the stream has %d messages, want %d", n, want)
	}
	raw, err := stream.GetMsg(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	m, err := nats.Decode(raw.Header, raw.Data)
	if err != nil || raw.Subject != "shop.orders" || m.Topic != "orders" || raw.Header.Get("ce-source") != "/shop" {
		t.Errorf("Decode (error %v): got %s %v %+v, want subject shop.orders, source /shop and topic orders", err, raw.Subject, raw.Header, m)
	}
}

// The relay waits for a server that refuses its login, and logs why without the password.
func TestRelayToNATSWithoutAccess(t *testing.T) {
	addr, _ := natsServer(t)
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("shop.orders", 1, "a")
	r := s.RunUntilSaid("Authorization Violation", "relay", "--publish", "nats://app:sesame@"+addr)
	if !strings.Contains(r.Err, "Authorization Violation") || strings.Contains(r.Err, "sesame") || s.Status("dead") != 0 {
		t.Errorf("want no dead messages, and the refused login but no password in the log, got %v", r)
	}
}

func TestNATSLogins(t *testing.T) {
	// Creating and encoding keys cannot fail, so their errors are ignored.
	key := func(kind nkeys.PrefixByte) (nkeys.KeyPair, string) {
		pair, _ := nkeys.CreatePair(kind)
		public, _ := pair.PublicKey()
		return pair, public
	}
	operator, operatorID := key(nkeys.PrefixByteOperator)
	account, accountID := key(nkeys.PrefixByteAccount)
	_, systemID := key(nkeys.PrefixByteAccount)
	user, userID := key(nkeys.PrefixByteUser)
	accounts, shop := new(server.MemAccResolver), jwt.NewAccountClaims(accountID)
	shop.Limits.DiskStorage = jwt.NoLimit
	for _, claims := range []*jwt.AccountClaims{shop, jwt.NewAccountClaims(systemID)} {
		text, _ := claims.Encode(operator)
		_ = accounts.Store(claims.Subject, text)
	}
	seed, _ := user.Seed()
	token, _ := jwt.NewUserClaims(userID).Encode(account)
	creds, _ := jwt.FormatUserConfig(token, seed)
	narrow := &server.Permissions{Subscribe: &server.SubjectPermission{Allow: []string{"mine.>"}}}

	for option, c := range map[string]struct {
		file   string
		server *server.Options
		login  natsgo.Option
	}{
		"token_file": {"hunter2", &server.Options{Authorization: "hunter2"}, natsgo.Token("hunter2")},
		"nkey":       {string(seed), &server.Options{Nkeys: []*server.NkeyUser{{Nkey: userID, Permissions: narrow}}}, natsgo.Nkey(userID, user.Sign)},
		"creds":      {string(creds), &server.Options{TrustedKeys: []string{operatorID}, AccountResolver: accounts, SystemAccount: systemID}, natsgo.UserJWTAndSeed(token, string(seed))},
	} {
		t.Run(option, func(t *testing.T) {
			addr, _ := natsServerWith(t, c.server, c.login, natsgo.CustomInboxPrefix("mine"))
			file := cmdtest.File(t, "\ufeff"+strings.ReplaceAll(c.file+"\n", "\n", "\r\n"))
			s := cmdtest.Migrated(t)
			s.EnqueueKeys("shop.orders", 1, "a")
			s.OK("", "relay", "--publish", "nats://"+addr+"?inbox_prefix=mine&"+option+"="+file, "--until-empty")
			if n := s.Status("dead"); n != 0 {
				t.Errorf("%d messages are dead, want 0", n)
			}
		})
	}
}

func TestRelayWarnsOfInterestStream(t *testing.T) {
	addr, js := natsServer(t)
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "NEWS", Subjects: []string{"news.daily"}, Retention: jetstream.InterestPolicy}); err != nil {
		t.Fatal(err)
	}
	const want = "NEWS has interest retention"
	r := cmdtest.Migrated(t).RunUntilSaid(want, "relay", "--publish", "nats://app:hunter2@"+addr+"?prefix=news.")
	if !strings.Contains(r.Err, want) || !strings.Contains(r.Err, addr+", stream NEWS") {
		t.Errorf("want a log with %q that names the server and stream NEWS, got %v", want, r)
	}
}

func TestRelayWarnsOfOldNATS(t *testing.T) {
	// A proxy changes the version in the server's greetings.
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	addr, _ := natsServer(t)
	go func() {
		client, err := l.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		broker, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		if err != nil {
			return
		}
		defer broker.Close()
		go func() {
			for lines := bufio.NewScanner(broker); lines.Scan(); {
				line := lines.Text()
				if strings.HasPrefix(line, "INFO ") {
					line = strings.Replace(line, server.VERSION, "2.10.27", 1)
				}
				_, _ = io.WriteString(client, line+"\r\n")
			}
		}()
		_, _ = io.Copy(broker, client)
	}()
	const want = "NATS 2.10.27 is older than 2.11, so a cluster can acknowledge"
	if r := cmdtest.Migrated(t).RunUntilSaid(want, "relay", "--publish", "nats://app:hunter2@"+l.Addr().String()); !strings.Contains(r.Err, want) {
		t.Errorf("want a log with %q, got %v", want, r)
	}
}
