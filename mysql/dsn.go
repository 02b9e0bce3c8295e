package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// errDSN replaces driver errors that might quote the DSN.
var errDSN = errors.New("dsn cannot be parsed: write it as mysql://user:password@host:port/database?option=value, " +
	"with special characters percent-encoded, or as user:password@tcp(host:port)/database?option=value, " +
	"with the options of go-sql-driver/mysql")

// driverForm matches a DSN in the driver's format, up to its options. The driver assumes that the last slash precedes
// the database name, but a file path in an option has slashes too.
var driverForm = regexp.MustCompile(`(?s)^(?:.*(?:\)|@|@tcp|@unix)|tcp|unix|)/[^/?]*`)

const (
	hostOption = "verify_host"
	killOption = "kill_abandoned"
	// interpolateOption is the driver's, but each connection decides whether it is safe.
	interpolateOption = "interpolateParams"
)

// ownOptions are the options that the driver must not see.
var ownOptions = []string{login.PasswordFile, login.DialAddress, "ca", hostOption, killOption, interpolateOption}

// isOn returns the value of an option that is true by default.
func isOn(options url.Values, name string) (bool, error) {
	if !options.Has(name) {
		return true, nil
	}
	on, err := strconv.ParseBool(options.Get(name))
	if err != nil {
		return false, fmt.Errorf("dsn option %s must be true or false", name)
	}
	return on, nil
}

// parse reads a DSN and the options that it names.
func parse(dsn string) (*mysql.Config, url.Values, error) {
	scheme, _, isURL := strings.Cut(dsn, "://")
	if !isURL || !strings.EqualFold(scheme, "mysql") && !strings.EqualFold(scheme, "mariadb") {
		end := len(driverForm.FindString(dsn))
		query, ok := strings.CutPrefix(dsn[end:], "?")
		if query != "" && (!ok || end == 0) {
			return nil, nil, errDSN
		}
		return parseDriverForm(dsn[:end], query)
	}
	u, err := url.Parse(dsn)
	if err != nil || u.Opaque != "" || u.Fragment != "" || secret.TornAfterHost(dsn) {
		return nil, nil, errDSN
	}
	if u.Path == "" && strings.Contains(u.RawQuery, "@") { // an unescaped question mark split the password
		return nil, nil, errDSN
	}
	// Let the driver parse only the options and the address, from which it takes the TLS server name. User, password
	// and database may contain characters that the driver's DSN format cannot express.
	address := net.JoinHostPort(cmp.Or(u.Hostname(), "127.0.0.1"), cmp.Or(u.Port(), "3306"))
	config, options, err := parseDriverForm("tcp("+address+")/", u.RawQuery)
	if err != nil {
		return nil, nil, err
	}
	config.User = u.User.Username()
	config.Passwd, _ = u.User.Password()
	config.DBName = strings.TrimPrefix(u.Path, "/")
	return config, options, nil
}

// parseDriverForm parses a DSN in the driver's format, given as the part before the options and the options.
func parseDriverForm(head, query string) (*mysql.Config, url.Values, error) {
	options, err := url.ParseQuery(query)
	if err != nil {
		return nil, nil, errDSN
	}
	separator := "?"
	for pair := range strings.SplitSeq(strings.ReplaceAll(query, "/", "%2F"), "&") {
		if name, _, _ := strings.Cut(pair, "="); pair == "" || slices.Contains(ownOptions, name) {
			continue
		}
		if err := checkOption(pair); err != nil {
			return nil, nil, err
		}
		head, separator = head+separator+pair, "&"
	}
	config, err := mysql.ParseDSN(head)
	if err != nil {
		return nil, nil, errDSN
	}
	if options.Has(login.DialAddress) {
		config.DialFunc, err = login.Dialer(options.Get(login.DialAddress))
		if err != nil {
			return nil, nil, err
		}
	}
	if options.Has("ca") || options.Has(hostOption) {
		err = trust(config, options)
	}
	return config, options, err
}

var (
	optionName = regexp.MustCompile(`^[@\w.$%+ -]+$`)
	// notVariable matches option names in the style of JDBC, .NET or the command-line client.
	notVariable = regexp.MustCompile(`[+ -]|%20|^[A-Za-z]*[a-z][A-Z][A-Za-z0-9]*$`)
)

// checkOption refuses a name=value that the driver would drop or cannot read. After the login, the driver sets every
// unknown option as a session variable, so password=x would change the user's password.
func checkOption(pair string) error {
	name, _, hasValue := strings.Cut(pair, "=")
	switch {
	case !optionName.MatchString(name): // perhaps a part of the password
		return errDSN
	case !hasValue && !login.AboutTLS(name) && login.Refuse(name) == nil: // the driver skips it
		return nil
	case !hasValue:
		return fmt.Errorf("dsn option %q has no value: write it as name=value", name)
	case name == "strict": // the driver panics
		return login.Unsupported(name, "set sql_mode")
	}
	alone, err := mysql.ParseDSN("/?" + pair)
	switch {
	case err != nil:
		return login.BadValue(name)
	case len(alone.Params) == 0: // one of the driver's own options
		return nil
	case login.AboutTLS(name):
		return login.Unsupported(name, "use tls=true, or ca with a file of the authorities to trust")
	case notVariable.MatchString(name) && !strings.EqualFold(name, "autocommit"):
		return cmp.Or(login.Refuse(name), login.Unsupported(name, "use the options of go-sql-driver/mysql, or a session's variables"))
	}
	return login.Refuse(name)
}
