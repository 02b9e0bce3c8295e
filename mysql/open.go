package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

const poolSize = 20

// Open returns a pool for a DSN in the driver's form,
// user:password@tcp(host:port)/database?option=value, or for a URL,
// mysql://user:password@host:port/database?option=value. Both take the driver's options,
// and the scheme may be mariadb. Like [sql.Open], it does not connect.
//
// Open adds options of its own. The option password_file names a file with the password. Open
// reads it, and so does each new connection, so the password may change while the pool is
// open. The option ca turns TLS on and names a PEM file with the authorities to trust. With
// verify_host=false, any certificate from those authorities passes, whichever host it names.
// That is safe only if they sign for no other server.
//
// Open ignores white space around the DSN. Its errors never show the DSN.
//
// The pool holds at most 20 connections; [sql.DB.SetMaxOpenConns] raises that. Options
// that the DSN omits get values that suit a relay: timeouts for connecting, writing and
// reading, lock waits shorter than those, the server's max_allowed_packet, and
// interpolateParams. A wait_timeout of 30 seconds frees the locks of a client that the network has cut off.
// Set a longer one if your transactions pause for longer. For a consumer's handler, these
// defaults grow to fit its timeout. The default for reading does not apply to CREATE, ALTER and DROP.
//
// The driver cannot escape arguments in GBK, Big5, SJIS and their relatives. So the pool asks each new connection for
// its character set. If that is unsafe or unknown, the connection uses prepared statements, even with
// interpolateParams=true. The pool does not notice a later SET NAMES: choose such a character set in the DSN.
// Each connection sets character_set_connection to character_set_client if they differ, because the server would
// otherwise convert the binary arguments of prepared statements.
//
// If a context ends or a read times out during a statement, the pool ends that session on the server, over one further
// connection. So raise readTimeout for statements that take long. Each session holds a named lock for that purpose,
// which makes RDS Proxy and Vitess pin it. The option kill_abandoned=false turns the lock and the kill off.
// The lock, outbox_session_…, needs no privilege and costs two round trips per connection.
//
// A session survives if its process dies, if the server refuses GET_LOCK, or if KILL cannot reach the same server
// within a minute. Its wait for a table then ends after lock_wait_timeout. Open lowers that setting to a second less
// than readTimeout, but not below 29 seconds. It keeps a value from the DSN, or a lower one from the server.
//
// If the server has reached a limit on connections, calls wait for those that are open. After
// five seconds the pool tries to open more, and from then on may keep all its connections idle.
//
// The pool replaces a connection that has refused a write as read-only, so that it follows a switchover.
func Open(dsn string) (*sql.DB, error) { return OpenWithPassword(dsn, nil) }

// OpenWithPassword is like [Open], but calls password for each new connection, perhaps
// concurrently. It suits tokens that expire. Those of RDS IAM need TLS and the option
// allowCleartextPasswords=true. The DSN must have no password of its own. If password is
// nil, it is the same as Open.
func OpenWithPassword(dsn string, password func(context.Context) (string, error)) (*sql.DB, error) {
	config, options, err := parse(secret.Trim(dsn))
	if err != nil {
		return nil, err
	}
	// Errors are returned; the driver would write some of them to stderr as well.
	config.Logger = &mysql.NopLogger{}
	if !options.Has("timeout") {
		config.Timeout = 10 * time.Second
	}
	ours := limits{read: !options.Has("readTimeout")}
	if ours.read {
		config.ReadTimeout = readTimeout
	}
	if !options.Has("writeTimeout") {
		config.WriteTimeout = 30 * time.Second
	}
	if !options.Has("maxAllowedPacket") {
		config.MaxAllowedPacket = 0
	}
	interpolate, err := isOn(options, interpolateOption)
	if err != nil {
		return nil, err
	}
	for _, v := range sessionLimits {
		if !options.Has(v.name) {
			if config.Params == nil {
				config.Params = make(map[string]string)
			}
			config.Params[v.name], ours.session = v.seconds(0), append(ours.session, v)
		}
	}
	if !options.Has(tableLimit) && config.ReadTimeout > 0 {
		ours.table = max(config.ReadTimeout, readTimeout) - time.Second // so that the server's error comes first
	}
	kills, err := isOn(options, killOption)
	if err != nil {
		return nil, err
	}
	source, err := login.Choose(password, options[login.PasswordFile], config.Passwd != "")
	if err != nil {
		return nil, err
	}
	connector, err := newConnector(config, source)
	if err != nil {
		return nil, err
	}
	fit := fitting{Connector: connector, limits: ours, interpolate: interpolate}
	var db *sql.DB
	if kills {
		db = openKilling(fit, connector)
	} else {
		db = openRetiring(fit)
	}
	db.SetMaxOpenConns(poolSize)
	db.SetMaxIdleConns(poolSize)
	db.SetConnMaxIdleTime(20 * time.Second) // before the server ends them
	return db, nil
}

// newConnector returns a connector that takes each password from source, unless that is nil.
func newConnector(config *mysql.Config, source login.Source) (driver.Connector, error) {
	// With this hook, the driver gives each connection its own copy of the settings.
	_ = config.Apply(mysql.BeforeConnect(func(ctx context.Context, c *mysql.Config) (err error) { // it cannot fail
		if own, ok := ctx.Value(configKey{}).(**mysql.Config); ok {
			*own = c
		}
		if source == nil {
			return nil
		}
		c.Passwd, err = source.Within(ctx, c.Timeout)
		if err != nil {
			return classError{err, dialect.Transient}
		}
		return nil
	}))
	connector, err := mysql.NewConnector(config)
	if err != nil { // parse has checked the same
		return nil, errDSN
	}
	return connector, nil
}
