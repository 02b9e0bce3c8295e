package mysql

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestPasswordFileForms(t *testing.T) {
	for dsn, want := range map[string]string{
		"mysql://me@host/db?password_file=/run/a%20b":                      "me: host:3306 db /run/a b",
		"me@tcp(host:1)/db?password_file=/run/pw&loc=UTC":                  "me: host:1 db /run/pw",
		"me@unix(/run/my.sock)/db?parseTime=true&password_file=%2Frun/a@b": "me: /run/my.sock db /run/a@b",
		"me@/?password_file=../pw":                                         "me: 127.0.0.1:3306  ../pw",
		"/db?password_file=/pw":                                            ": 127.0.0.1:3306 db /pw",
		"/db?parseTime":                                                    ": 127.0.0.1:3306 db ",
		"me:a)/b?password_file=c@/d@tcp(host)/db":                          "me:a)/b?password_file=c@/d host:3306 db ",
		"me:a)/b?c@tcp/db":                                                 "me:a)/b?c 127.0.0.1:3306 db ",
		"":                                                                 ": 127.0.0.1:3306  ",
	} {
		c, options, err := parse(dsn)
		if err != nil {
			t.Errorf("%s: %v", dsn, err)
		} else if got := strings.Join([]string{c.User + ":" + c.Passwd, c.Addr, c.DBName, options.Get("password_file")}, " "); got != want || len(c.Params) > 0 {
			t.Errorf("%s: got %q and the variables %v, want %q", dsn, got, c.Params, want)
		}
	}
}

func TestOptionsAreRefusedByName(t *testing.T) {
	for options, want := range map[string]string{
		"password_file=/x":                "both a password and the option password_file",
		"password=%27s3cret%27":           `"password"`,
		"password-file=/s3cret":           `"password-file"`,
		"token_file=/run/s3cret":          `"token_file"`,
		"fedauth=s3cret":                  `"fedauth"`,
		"auth=aws-rds-iam":                "OpenWithPassword",
		"useSSL=true":                     `"useSSL" is not supported: use tls=true`,
		"ssl-mode=REQUIRED":               `"ssl-mode"`,
		"serverTimezone=UTC":              `"serverTimezone"`,
		"Connect+Timeout=5":               `"Connect+Timeout"`,
		"tls":                             `"tls" has no value`,
		"strict=true":                     `"strict"`,
		"timeout=s3cret":                  `"timeout"`,
		"ca=dsn.go":                       "option ca: dsn.go has no certificates",
		"ca=dsn.go&tls=skip-verify":       "option ca needs tls=true",
		"verify_host=false&tls=true":      "verify_host needs the option ca",
		"verify_host=true":                "verify_host needs the option ca",
		"ca=x&verify_host=s3cret":         "verify_host must be true or false",
		"parseTime&sql_mode=%27%27&tls":   `"tls" has no value`,
		"ca=x&allowFallbackToPlaintext=1": "allowFallbackToPlaintext lets",
	} {
		for _, dsn := range []string{"mysql://me:s3cret@host/db?", "me:s3cret@tcp(host)/db?"} {
			_ = storetest.OpenRefuses(t, Open, dsn+options, want)
		}
	}
}

func TestVariablesAreKept(t *testing.T) {
	c, _, err := parse("me@tcp(host)/db?autoCommit=1&Time_Zone=%27Europe/Berlin%27&@token=1&@@session.sql_mode=x&workload=olap&")
	if err != nil || len(c.Params) != 5 || c.Params["Time_Zone"] != "'Europe/Berlin'" {
		t.Errorf("got %+v, %v, want 5 variables with their names and values unchanged", c, err)
	}
}

func TestFailedPasswordIsTransient(t *testing.T) {
	storetest.CheckFailedPassword(t, New(), OpenWithPassword)
}
