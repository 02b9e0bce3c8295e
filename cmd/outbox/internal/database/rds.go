package database

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/awsconfig"
	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
)

// RDSIAM is the value of a DSN's option auth that selects RDS IAM.
const RDSIAM = "aws-rds-iam"

// cutIAM removes auth=aws-rds-iam and aws_region from a DSN. It leaves any other DSN to the
// engine, which refuses either option by name.
func cutIAM(dsn string) (rest, region string, found bool) {
	rest, how, _ := login.Cut(dsn, "auth")
	if how != RDSIAM {
		return dsn, "", false
	}
	rest, region, _ = login.Cut(rest, "aws_region")
	return rest, region, true
}

// OpenPostgres is [postgres.Open] with RDS IAM.
func OpenPostgres(dsn string) (*sql.DB, error) {
	dsn, region, iam := cutIAM(dsn)
	if !iam {
		return postgres.Open(dsn)
	}
	return openRDS(dsn, region, postgres.OpenWithPassword, func() (address, user string, err error) {
		c, err := pgx.ParseConfig(dsn)
		if err != nil || c.TLSConfig == nil || len(c.Fallbacks) > 0 {
			return "", "", errors.New("it needs TLS and one host: add sslmode=verify-full, and sslrootcert with the file of RDS's authorities")
		}
		return net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))), c.User, nil
	})
}

// openMySQL is [mysql.Open] with RDS IAM.
func openMySQL(dsn string) (*sql.DB, error) {
	dsn, region, iam := cutIAM(dsn)
	if !iam {
		return mysql.Open(dsn)
	}
	_, query, _ := strings.Cut(dsn, "?")
	options, _ := url.ParseQuery(query) // the engine refuses malformed options
	is := func(name string, values ...string) bool {
		all := options[name] // the driver uses the last value
		return len(all) > 0 && slices.Contains(values, strings.ToLower(all[len(all)-1]))
	}
	encrypted := (options.Has("ca") || is("tls", "true", "1", "skip-verify")) && !is("allowFallbackToPlaintext", "true", "1")
	if encrypted && !options.Has("allowCleartextPasswords") {
		dsn += "&allowCleartextPasswords=true" // the server's plugin needs the token in clear text
	}
	return openRDS(dsn, region, mysql.OpenWithPassword, func() (address, user string, err error) {
		if !encrypted {
			return "", "", errors.New("it needs TLS: add ca with the file of RDS's authorities, or tls=true, and allow no fallback")
		}
		u, err := url.Parse(dsn)
		if m := mysqlTCP.FindStringSubmatch(dsn); m != nil {
			u = &url.URL{User: url.User(m[1]), Host: m[2]}
		} else if err != nil {
			return "", "", errNoEndpoint
		}
		return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "3306")), u.User.Username(), nil
	})
}

var errNoEndpoint = errors.New("it needs a user and a host: write them as user@host:port")

var mysqlTCP = regexp.MustCompile(`^([^:]*):?@tcp[46]?\((.*?)\)/`)

type passwordFunc = func(context.Context) (string, error)

// openRDS opens a pool that signs a token for each connection. It calls endpoint once open
// has accepted the DSN.
func openRDS(dsn, region string, open func(string, passwordFunc) (*sql.DB, error), endpoint func() (address, user string, err error)) (*sql.DB, error) {
	l := new(rdsLogin)
	db, err := open(dsn, l.token)
	if err != nil {
		return nil, err
	}
	l.address, l.user, err = endpoint()
	if err == nil {
		err = l.configure(region)
	}
	if err != nil {
		_ = db.Close()
		return nil, fmt.Errorf("dsn option auth=%s: %w", RDSIAM, err)
	}
	return db, nil
}

// rdsLogin is a database user that logs in with the AWS SDK's default credentials, which the
// SDK renews.
type rdsLogin struct {
	address, user, region string
	credentials           aws.CredentialsProvider
}

// rdsHost matches the region in an endpoint's host name. In China the region may follow "rds".
var rdsHost = regexp.MustCompile(`\.([a-z]+(?:-[a-z]+)+-\d+)\.(?:rds\.)?amazonaws\.com(?:\.cn)?\.?:\d+$`)

func (l *rdsLogin) configure(region string) error {
	if l.user == "" || strings.HasPrefix(l.address, ":") {
		return errNoEndpoint
	}
	if m := rdsHost.FindStringSubmatch(strings.ToLower(l.address)); region == "" && m != nil {
		region = m[1]
	}
	// The SDK assumes a role in the configuration's region, or else in the database's region.
	cfg, err := awsconfig.Load(region)
	if err != nil {
		return err
	}
	l.region = cmp.Or(region, cfg.Region)
	l.credentials = cfg.Credentials
	if l.region == "" {
		return errors.New("the region is unknown: add the option aws_region, or set AWS_REGION")
	}
	return nil
}

// token returns a presigned request to connect, without its scheme. It is valid for 15 minutes.
func (l *rdsLogin) token(ctx context.Context) (string, error) {
	c, err := awsconfig.Retrieve(ctx, l.credentials)
	if err != nil {
		return "", err
	}
	query := url.Values{"Action": {"connect"}, "DBUser": {l.user}, "X-Amz-Expires": {"900"}}
	request := &http.Request{
		Method: http.MethodGet, Header: http.Header{}, Host: l.address,
		URL: &url.URL{Scheme: "https", Host: l.address, Path: "/", RawQuery: query.Encode()},
	}
	noBody := sha256.Sum256(nil)
	signed, _, err := v4.NewSigner().PresignHTTP(ctx, c, request, hex.EncodeToString(noBody[:]), "rds-db", l.region, time.Now())
	return strings.TrimPrefix(signed, "https://"), err
}
