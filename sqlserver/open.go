package sqlserver

import (
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// sessionSQL runs before each use of a connection from Open. Lock waits time out before a
// lease ends. An error or a canceled context rolls back the whole transaction at once,
// which frees its locks even if the client has gone.
//
// Under XACT_ABORT, a user's QueryRow can end a transaction; see [Open]. A wrapper that
// read such rows to their end would hide the driver's connection from [sql.Conn.Raw], and
// make a QueryRow read a whole table.
const sessionSQL = `SET LOCK_TIMEOUT 10000; SET XACT_ABORT ON`

// lockTimeout is the limit that sessionSQL sets.
const lockTimeout = 10 * time.Second

// poolSize bounds the open and the idle connections of a pool.
const poolSize = 20

// Open returns a pool for a DSN in any form of the driver: a URL,
// sqlserver://user:password@host:port?database=name&option=value, with special
// characters percent-encoded, or key=value pairs separated by semicolons. Like
// [sql.Open] it does not connect.
//
// Options that the DSN omits get values that suit a relay. By default the driver encrypts
// only the login and verifies no certificate. Open defaults to encrypt=true, which requires
// a trusted certificate for the host. A self-signed one needs trustservercertificate=true,
// which permits a man-in-the-middle attack.
//
// The option password_file names a file with the password, and token_file one with an access
// token of Microsoft Entra. Each new connection reads the file again. Open refuses options
// that the driver would ignore, such as fedauth.
//
// Of the settings of .NET, JDBC and ODBC, Open honours Application Name, Workstation ID and
// Max Pool Size, and takes loginTimeout or connectionTimeout as the dial timeout. It ignores
// other pool settings, ConnectRetry settings, command, query, socket and lock timeouts,
// MultipleActiveResultSets, Enlist, Language, Driver, Provider, and the tuning of statements
// and types.
//
// Sessions have XACT_ABORT ON. The driver cancels a query whose rows are closed before their end, as QueryRow does,
// and the server can then roll the transaction back. So open a pool for your own statements with [sql.Open].
//
// Sessions wait 10 seconds for a lock, or as long as a consumer's handler may take. The pool opens at most 20
// connections; [sql.DB.SetMaxOpenConns] raises that. Open ignores white space around the
// DSN.
//
// The pool replaces a connection to a read-only database after about 10 seconds, so that it follows a switchover.
// With ApplicationIntent=ReadOnly it keeps the connection. A call that waits for a full pool may meanwhile
// fail with driver.ErrBadConn.
//
// An error never shows the DSN, which may hold a password.
func Open(dsn string) (*sql.DB, error) {
	config, err := parse(dsn)
	if err != nil {
		return nil, err
	}
	if err := checkOptions(dsn, &config); err != nil {
		return nil, err
	}
	size := adopt(&config)
	c := connector{config: config}
	c.password, c.token, err = secrets(&config)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(c)
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(min(size, poolSize))
	db.SetConnMaxIdleTime(5 * time.Minute)
	return db, nil
}

// errDSN replaces driver errors that might quote the DSN.
var errDSN = errors.New("dsn cannot be parsed: write it as sqlserver://user:password@host:port?database=name&option=value, " +
	"with special characters percent-encoded, or as server=host;user id=name;password=\"in quotes\";database=name, with the options of go-mssqldb")

var errPairs = errors.New("dsn has its password inside another option's value: separate the options with semicolons, or in a URL with &")

// parse reads a DSN and adds encrypt=true if the option is absent. The driver ignores the
// case of option names and refuses duplicates.
func parse(dsn string) (msdsn.Config, error) {
	dsn = secret.Trim(dsn)
	if secret.Torn(dsn) {
		return msdsn.Config{}, errDSN
	}
	config, err := msdsn.Parse(dsn)
	if err != nil {
		return config, dsnError(config.Parameters)
	}
	if config.Host == "" {
		return config, errDSN
	}
	for name, value := range config.Parameters {
		if name != msdsn.Password && name != msdsn.ChangePassword && login.HasPassword(value) {
			return config, errPairs
		}
	}
	if _, given := config.Parameters[msdsn.Encrypt]; given {
		return config, nil
	}
	config, err = msdsn.Parse(encrypted(dsn))
	if _, given := config.Parameters[msdsn.Encrypt]; err != nil || !given {
		return config, errDSN
	}
	return config, nil
}

// dsnError explains a DSN that the driver refused. It names a certificate option at
// fault, but shows no value.
func dsnError(options map[string]string) error {
	authority, pinned := options[msdsn.Certificate], options[msdsn.ServerCertificate]
	option := msdsn.Certificate
	if pinned != "" {
		option = msdsn.ServerCertificate
		if authority != "" || options[msdsn.HostNameInCertificate] != "" {
			return errors.New("dsn option servercertificate excludes certificate and hostnameincertificate: remove it or them")
		}
	}
	_, err := msdsn.SetupTLS(authority, pinned, false, "", "")
	if err == nil {
		return errDSN
	}
	if hasNegativeSerial(err) {
		return fmt.Errorf("dsn option %s: %w", option, errNegativeSerial)
	}
	if file := new(fs.PathError); errors.As(err, &file) {
		return fmt.Errorf("dsn option %s: %w: name a certificate file that this user can read", option, file.Err)
	}
	return fmt.Errorf("dsn option %s: the driver reads only PEM certificates named *.pem and DER certificates named *.der: rename or convert the file", option)
}

// encrypted returns the DSN with encrypt=true.
func encrypted(dsn string) string {
	if !strings.HasPrefix(dsn, "sqlserver://") {
		return strings.TrimRight(dsn, "; ") + ";encrypt=true"
	}
	if strings.Contains(dsn, "?") {
		return dsn + "&encrypt=true"
	}
	return dsn + "?encrypt=true"
}
