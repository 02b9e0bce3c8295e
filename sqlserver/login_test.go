package sqlserver_test

import (
	"bytes"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestRotation changes a password and a token while a pool opens a connection for each use.
func TestRotation(t *testing.T) {
	d := standIn(t)
	t.Setenv("GODEBUG", "x509negativeserial=1")
	u, err := url.Parse(d.dsn)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		user string
		dsn  func(file string) string
	}{
		"URL": {"rotated", func(file string) string {
			return with("sqlserver://rotated@"+u.Host, "encrypt", "disable", "password_file", file)
		}},
		"Pairs": {"rotated", func(file string) string {
			return "server=" + u.Hostname() + "," + u.Port() + ";uid=rotated;encrypt=disable;Password_File=" + file
		}},
		"Token": {"", func(file string) string { return encrypted(with("sqlserver://"+u.Host, "token_file", file)) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := unmigrated(t, d)
			file := filepath.Join(t.TempDir(), "secret")
			write := func(secret string) { f.OK(os.WriteFile(file, []byte(secret+"\n"), 0o600)) }
			write("first")
			d.standIn.Admit(c.user, "first")
			db := f.Open(c.dsn(file))
			db.SetMaxIdleConns(0)
			held, err := db.Conn(t.Context())
			f.OK(err)
			defer held.Close()

			const second = `s3c;r"et=@ä`
			d.standIn.Admit(c.user, second)
			f.Says(db.PingContext(t.Context()), "login failed")
			f.OK(held.PingContext(t.Context()))
			write(second)
			_, err = f.Store.Migrate(t.Context(), db)
			f.OK(err)

			f.OK(os.Remove(file))
			err = db.PingContext(t.Context())
			f.Says(err, "_file")
			f.Is("class", sqlserver.New().Classify(err), dialect.Transient)
		})
	}
}

// TestOpenOptions checks that no option is ignored in silence.
func TestOpenOptions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("s3cret"), 0o600); err != nil {
		t.Fatal(err)
	}
	const pairs = "server=host;user id=me;password=s3cret;"
	for dsn, want := range map[string][]string{
		"sqlserver://host?fedauth=ActiveDirectoryDefault":    {`"fedauth"`, "token_file"},
		pairs + `Authentication="Active Directory Default"`:  {`"authentication"`, "token_file"},
		pairs + "Integrated Security=SSPI":                   {`"integrated security"`, "password"},
		"odbc:server=host;user id=me;Trusted_Connection=yes": {`"trusted_connection"`},
		"sqlserver://host?authenticator=krb5":                {`"authenticator"`, "import"},
		"sqlserver://host?krb5-realm=X":                      {`"krb5-realm"`},
		"sqlserver://host?passwordfile=s3cret":               {`"passwordfile"`, "password_file"},
		"sqlserver://host?Initial+Catalog=db":                {`"initial catalog"`},
		"sqlserver://me:s3cret@host?sslmode=require":         {`"sslmode"`},
		"server=host;encrypt=disable;token_file=" + file:     {"token_file", "encrypt=disable"},
		"sqlserver://host?Trust+Server+Certificate=false":    {`"trust server certificate"`},
		"server=host;user id=me;password=a;s3cret":           {"after the password"},
		"sqlserver://host?password=a&s3cret=b":               {"after the password"},
		pairs + "database=db;ApplicationIntent=readonly":     {`"applicationintent"`, "ReadOnly"},
		pairs + "tlsmin=s3cret":                              {`"tlsmin"`, "1.2"},
		pairs + "encrypt=disable;tlsmin=1.2":                 {`"tlsmin"`, "encrypt"},
		pairs + "pipe=sql":                                   {`"pipe"`},
		pairs + "password_file=" + file:                      {"both", "password_file"},
		pairs + "token_file=" + file:                         {"token_file", "no user"},
		"server=host;password_file=" + file:                  {"password_file", "user"},
		"server=host;uid=me;password_file=/s3cret":           {"password_file", "can read"},
		"server=host;token_file=":                            {"token_file", "empty"},

		"server=host;token_file=" + file + ";password_file=" + file: {"token_file", "no user"},

		// These are harmless.
		pairs + "Max Pool Size=5;Min Pool Size=1;Pooling=false;MultipleActiveResultSets=True;Command Timeout=9": nil,
		"sqlserver://host?loginTimeout=30&ConnectRetryCount=3&sendStringParametersAsUnicode=false":              nil,
		"odbc:server=host;APP=shop;MARS_Connection=yes":                                                         nil,

		// These ask for what happens anyway.
		pairs + "Persist Security Info=False;MultipleActiveResultSets=True;Pooling=true;Integrated Security=false": nil,
		pairs + "Authentication=SqlPassword;ApplicationIntent=ReadWrite;tlsmin=1.2;Connect Timeout=30":             nil,
		`server=host;user id=domain\me;authenticator=ntlm;password_file=` + file:                                   nil,
	} {
		db, err := sqlserver.Open(dsn)
		if err == nil {
			_ = db.Close()
		}
		got := fmt.Sprint(err)
		if (err == nil) != (want == nil) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: %s", dsn, got)
		}
		for _, part := range want {
			if !strings.Contains(got, part) {
				t.Errorf("%s: %s, want it to say %s", dsn, got, part)
			}
		}
	}
}

func TestSettingsOfOtherClients(t *testing.T) {
	for options, want := range map[string]string{
		"loginTimeout=7&Application+Name=a&Max+Pool+Size=5":               "a 7s 0s 5",
		"connectionTimeout=7&applicationName=a&app+name=b&maxPoolSize=no": "b 7s 0s 20",
		"loginTimeout=7&dial+timeout=3&APP=a":                             "a 3s 0s 20",
	} {
		c, err := sqlserver.Parse("sqlserver://host?" + options)
		size := sqlserver.Adopt(&c)
		if got := fmt.Sprint(c.AppName, " ", c.DialTimeout, c.ConnTimeout, size); err != nil || got != want {
			t.Errorf("%s: got %s, %v, want %s", options, got, err, want)
		}
	}
}

func encrypted(dsn string) string {
	return with(dsn, "encrypt", "true", "trustservercertificate", "true")
}

// TestNegativeSerial expects the remedy in the error, and follows it.
func TestNegativeSerial(t *testing.T) {
	f := unmigrated(t, standIn(t))
	t.Setenv("GODEBUG", "x509negativeserial=0")
	db := f.Open(encrypted(f.DSN))
	f.Says(db.PingContext(t.Context()), "GODEBUG=x509negativeserial=1", "//go:debug")
	t.Setenv("GODEBUG", "x509negativeserial=1")
	_, err := f.Store.Migrate(t.Context(), db)
	f.OK(err)
}

func TestCommandTakesNegativeSerial(t *testing.T) {
	long.Skip(t)
	f := unmigrated(t, standIn(t))
	program := filepath.Join(t.TempDir(), "outbox.exe")
	t.Setenv("GODEBUG", "")
	for _, args := range [][]string{
		{"go", "build", "-buildvcs=false", "-ldflags=-s", "-o", program, "../cmd/outbox"},
		{program, "migrate", "--dsn", encrypted(f.DSN), "--schema", f.Tables.Schema, "--lanes", fmt.Sprint(lanes)},
	} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", args[1], err, bytes.TrimSpace(out))
		}
	}
	f.Is("version", f.Inspect().Version, len(f.Store.Steps()))
}
