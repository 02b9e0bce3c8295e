package database

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// checkToken verifies a token by the rules of Signature Version 4, without the SDK, for the
// credentials of MadeUpAWS. The token must be signed between from and now.
func checkToken(token, address, user, region string, from time.Time) error {
	u, err := url.Parse("https://" + token)
	if err != nil {
		return err
	}
	q := u.Query()
	signed, err := time.Parse("20060102T150405Z", q.Get("X-Amz-Date"))
	if err != nil || signed.Before(from.Truncate(time.Second)) || signed.After(time.Now()) {
		return fmt.Errorf("the token is from %s, the connection from %s", signed, from)
	}
	scope := signed.Format("20060102") + "/" + region + "/rds-db/aws4_request"
	want := url.Values{
		"Action": {"connect"}, "DBUser": {user}, "X-Amz-Algorithm": {"AWS4-HMAC-SHA256"}, "X-Amz-Credential": {"MADEUP/" + scope},
		"X-Amz-Date": q["X-Amz-Date"], "X-Amz-Expires": {"900"}, "X-Amz-Security-Token": {"session"}, "X-Amz-SignedHeaders": {"host"},
	}
	request := fmt.Appendf(nil, "GET\n/\n%s\nhost:%s\n\nhost\n%x", want.Encode(), address, sha256.Sum256(nil))
	sum := []byte("AWS4hunter2")
	for _, part := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", q.Get("X-Amz-Date"), scope, sha256.Sum256(request))) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}
	if want.Set("X-Amz-Signature", fmt.Sprintf("%x", sum)); u.Host != address || q.Encode() != want.Encode() {
		return fmt.Errorf("the token is %s, want %s/?%s", token, address, want.Encode())
	}
	return nil
}

// rdsPostgres answers a login like RDS for PostgreSQL, and returns the password.
func rdsPostgres(plain net.Conn, config *tls.Config) (string, error) {
	if _, err := pgproto3.NewBackend(plain, plain).ReceiveStartupMessage(); err != nil {
		return "", err
	}
	_, _ = plain.Write([]byte("S"))
	conn := tls.Server(plain, config)
	b := pgproto3.NewBackend(conn, conn)
	if _, err := b.ReceiveStartupMessage(); err != nil {
		return "", err
	}
	b.Send(&pgproto3.AuthenticationCleartextPassword{})
	_ = b.Flush()
	m, err := b.Receive()
	password, ok := m.(*pgproto3.PasswordMessage)
	if !ok {
		return "", cmp.Or(err, errors.New("no password"))
	}
	b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000", Message: "thank you"})
	return password.Password, b.Flush()
}

// rdsMySQL answers a login like RDS for MySQL, and returns the password.
func rdsMySQL(conn net.Conn, config *tls.Config) (string, error) {
	var failed error
	send := func(sequence byte, text string) {
		_, err := conn.Write(append([]byte{byte(len(text)), 0, 0, sequence}, text...))
		failed = cmp.Or(failed, err)
	}
	receive := func() []byte {
		head := make([]byte, 4)
		_, err := io.ReadFull(conn, head)
		body := make([]byte, int(head[0])|int(head[1])<<8)
		_, more := io.ReadFull(conn, body)
		failed = cmp.Or(failed, err, more)
		return body
	}
	// The greeting offers protocol 4.1, TLS and plugins.
	send(0, "\x0a8.4.0\x00\x01\x00\x00\x0012345678\x00\x01\x8a\x2d\x02\x00\x08\x00\x15"+strings.Repeat("\x00", 10)+"123456789012\x00mysql_native_password\x00")
	receive()
	conn = tls.Server(conn, config)
	receive()
	send(3, "\xfemysql_clear_password\x00")
	password := bytes.TrimSuffix(receive(), []byte{0})
	send(5, "\xff\x15\x04#28000thank you")
	return string(password), failed
}

func TestRDSSignsEachConnection(t *testing.T) {
	cmdtest.MadeUpAWS(t)
	ca, config := cmdtest.Authority(t)
	for _, c := range []struct {
		dsn, region string
		serve       func(net.Conn, *tls.Config) (string, error)
	}{
		{"postgres://me@%s/db?auth=aws-rds-iam&sslmode=verify-full&sslrootcert=%s", "eu-west-1", rdsPostgres},
		{"mysql://me@%s/db?ca=%s&auth=aws-rds-iam&aws_region=us-east-2", "us-east-2", rdsMySQL},
		{"me@tcp(%s)/db?auth=aws-rds-iam&ca=%s", "eu-west-1", rdsMySQL},
	} {
		t.Run(c.dsn[:5], func(t *testing.T) {
			l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = l.Close() })
			_, db, err := Reopen(fmt.Sprintf(c.dsn, l.Addr(), ca))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = db.Close() })
			for i := range 2 {
				// A token's date has whole seconds.
				time.Sleep(time.Duration(i) * time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
				from, verdict := time.Now(), make(chan error, 1)
				go func() {
					conn, err := l.Accept()
					if err == nil {
						var token string
						token, err = c.serve(conn, config)
						err = errors.Join(err, checkToken(token, l.Addr().String(), "me", c.region, from), conn.Close())
					}
					verdict <- err
				}()
				if err := db.PingContext(t.Context()); err == nil || !strings.Contains(err.Error(), "thank you") || strings.Contains(err.Error(), "X-Amz") {
					t.Fatalf("got %v, want the server's answer without the token", err)
				}
				if err := <-verdict; err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestRDSRegion(t *testing.T) {
	cmdtest.MadeUpAWS(t)
	for _, c := range []struct{ host, option, want string }{
		{"shop.abc.us-east-2.rds.amazonaws.com", "", "us-east-2"},
		{"shop.abc.us-east-2.rds.amazonaws.com", "sa-east-1", "sa-east-1"},
		{"Shop.proxy-abc.US-GOV-WEST-1.rds.amazonaws.com", "", "us-gov-west-1"},
		{"shop.abc.rds.cn-north-1.amazonaws.com.cn", "", "cn-north-1"},
		{"db.us-east-2.example", "", "eu-west-1"},
	} {
		l := rdsLogin{address: c.host + ":5432", user: "me"}
		if err := l.configure(c.option); err != nil || l.region != c.want {
			t.Errorf("%v: the region is %q (error %v), want %q", c, l.region, err, c.want)
		}
	}
}

func TestRDSMistakes(t *testing.T) {
	cmdtest.MadeUpAWS(t)
	t.Setenv("AWS_REGION", "")
	t.Setenv("AWS_DEFAULT_REGION", "")
	const iam = "/db?auth=aws-rds-iam&"
	for dsn, want := range map[string]string{
		"postgres://me@host" + iam + "sslmode=prefer":                      "needs TLS",
		"postgres://me@host" + iam + "sslmode=disable":                     "needs TLS",
		"postgres://me@a,b" + iam + "sslmode=require":                      "one host",
		"postgres://me@host" + iam + "sslmode=require":                     "aws_region",
		"postgres://me:hunter2@host" + iam + "sslmode=require":             "has a password",
		"postgres://me@host/db?auth=iam":                                   "auth=aws-rds-iam",
		"postgres://me@host/db?aws_region=eu-west-1":                       "auth=aws-rds-iam",
		"mysql://me@host/db?auth=aws-rds-iam":                              "needs TLS",
		"mysql://me@host" + iam + "tls=preferred":                          "needs TLS",
		"mysql://me@host" + iam + "tls=true&tls=false":                     "needs TLS",
		"mysql://me@host" + iam + "tls=true&allowFallbackToPlaintext=true": "needs TLS",
		"mysql://me@host" + iam + "tls=true&password_file=x":               "password_file",
		"mysql://host" + iam + "tls=true":                                  "needs a user",
		"me@unix(/my.sock)" + iam + "tls=true":                             "needs a user and a host",
	} {
		if _, _, err := Reopen(dsn); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", dsn, err, want)
		}
	}
}
