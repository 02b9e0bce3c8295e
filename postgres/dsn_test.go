package postgres

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestPasswordFileForms(t *testing.T) {
	t.Setenv("PGPASSWORD", "of the environment")
	file := storetest.SecretFile(t)
	escaped := strings.ReplaceAll(file, " ", "%20")
	for _, dsn := range []string{
		"postgres://me@host/db?password_file=" + escaped,
		"postgresql://me:@a:1,b:2/db?password_file=" + strings.ReplaceAll(escaped, "/", "%2F") + "&password=",
		"host=host application_name='no password=here' password='' password_file = '" + strings.ReplaceAll(file, `\`, `\\`) + "'",
	} {
		config, source, err := parse(dsn, nil)
		if err != nil {
			t.Fatalf("%s: %v", dsn, err)
		}
		if got, err := source(t.Context()); got != "s3cret" || err != nil || len(config.RuntimeParams) != 1 {
			t.Errorf("%s: got %q, %v, and the settings %v; want the file's password and one setting", dsn, got, err, config.RuntimeParams)
		}
	}
}

func TestOptionsAreRefusedByName(t *testing.T) {
	const url = "postgres://me@host/db?"
	for dsn, want := range map[string]string{
		"postgres://me:s3cret@host/db?password_file=x": "both a password and the option password_file",
		"user=me password=s3cret password_file=x":      "both a password and the option password_file",
		"Host=host Username=me Password=s3cret":        `"Host"`,
		"Host=host;Username=me;Password=s3cret":        "separate the options with spaces",
		"host=host user= password=s3cret":              "write an empty value as ''",
		"host=host,password=s3cret":                    "separate the options with spaces",
		url + "pool_max_conns=s3cret":                  `"pool_max_conns"`,
		url + "pool_max_conns=0":                       `"pool_max_conns"`,
		url + "pool_max_conn_lifetime=s3cret":          `"pool_max_conn_lifetime"`,
		url + "binary_parameters=s3cret":               `"binary_parameters"`,
		"jdbc:postgresql://me:s3cret@host/db?ssl=true": "cannot be parsed",
		url + "password=s3cret&password_file=x":        "both a password and the option password_file",
		url + "password_file=a&password_file=b":        "password_file twice",
		url + "password_file=":                         "password_file is empty",
		url + "password_file=/s3cret":                  "password_file: " + platform.NotFound(t, "/s3cret"),
		url + "passwordFile=s3cret":                    `"passwordFile"`,
		url + "pasword_file=s3cret":                    `"pasword_file"`,
		url + "token_file=s3cret":                      `"token_file"`,
		url + "fedauth=s3cret":                         `"fedauth"`,
		url + "auth=aws-rds-iam":                       "OpenWithPassword",
		url + "aws_region=eu-west-1":                   `"aws_region"`,
		url + "sslMode=require":                        `"sslMode"`,
		url + "SSL%20Mode=Require":                     `"SSL Mode"`,
		url + "connect_timeout=s3cret":                 `"connect_timeout"`,
		url + "target_session_attrs=s3cret":            `"target_session_attrs"`,
		url + "default_query_exec_mode=s3cret":         `"default_query_exec_mode"`,
	} {
		_ = storetest.OpenRefuses(t, Open, dsn, want)
	}
}

func TestOptionsAreHonoured(t *testing.T) {
	config, _, err := parse("postgres://me:x@host/db?connect_timeout=0&TimeZone=UTC&password_encryption=md5&app.token_file=x&options=-ca%3D1", nil)
	if err != nil || config.ConnectTimeout != 0 || len(config.RuntimeParams) != 5 {
		t.Errorf("got %+v, %v, want no connect timeout and 5 settings", config, err)
	}
}

func TestOptionsOfOtherClients(t *testing.T) {
	for options, want := range map[string]pgx.QueryExecMode{
		"pool_max_conns=2 pool_min_conns=1 pool_max_conn_lifetime=1m":   pgx.QueryExecModeCacheStatement,
		"read_timeout=5s keepalives=1 binary_parameters=no":             pgx.QueryExecModeCacheStatement,
		"binary_parameters=yes":                                         pgx.QueryExecModeExec,
		"binary_parameters=yes default_query_exec_mode=simple_protocol": pgx.QueryExecModeSimpleProtocol,
	} {
		for _, dsn := range []string{"host=host " + options, "postgres://host?" + strings.ReplaceAll(options, " ", "&")} {
			config, _, err := parse(dsn, nil)
			if err != nil || config.DefaultQueryExecMode != want || len(config.RuntimeParams) != 1 {
				t.Errorf("%s: got %+v, %v; want the mode %v and one setting", dsn, config, err, want)
			}
		}
	}
}

func TestFailedPasswordIsTransient(t *testing.T) {
	storetest.CheckFailedPassword(t, New(), OpenWithPassword)
}
