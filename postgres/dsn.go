package postgres

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// parse returns the settings of a DSN with Open's defaults, and the source of its passwords.
func parse(dsn string, password login.Source) (*pgx.ConnConfig, login.Source, error) {
	if secret.Torn(dsn) {
		return nil, nil, errDSN
	}
	given, err := optionsOf(dsn)
	if err != nil {
		return nil, nil, err
	}
	pooled, err := pgxpool.ParseConfig(dsn) // it takes out the options of the service's own pool
	if err != nil {
		return nil, nil, parseError(err)
	}
	config := pooled.ConnConfig
	if err := adopt(config, given); err != nil {
		return nil, nil, err
	}
	var files []string
	if file, ok := config.RuntimeParams[login.PasswordFile]; ok {
		files = slices.Repeat([]string{file}, max(1, given[login.PasswordFile])) // pgx keeps only one
		delete(config.RuntimeParams, login.PasswordFile)
	}
	if address, ok := config.RuntimeParams[login.DialAddress]; ok {
		config.DialFunc, err = login.Dialer(address)
		if err != nil {
			return nil, nil, err
		}
		delete(config.RuntimeParams, login.DialAddress)
	}
	for _, name := range slices.Sorted(maps.Keys(config.RuntimeParams)) {
		if err := checkSetting(name); err != nil {
			return nil, nil, err
		}
	}
	if config.RuntimeParams["application_name"] == "" {
		config.RuntimeParams["application_name"] = "outbox"
	}
	if config.ConnectTimeout == 0 && given["connect_timeout"] == 0 {
		config.ConnectTimeout = 10 * time.Second
	}
	source, err := login.Choose(password, files, given["password"]+given["passfile"] > 0)
	return config, source, err
}

// harmless lists the options of lib/pq, bun's pgdriver and libpq that affect neither the login, the address nor encryption.
var harmless = strings.Fields(`binary_parameters disable_prepared_binary_result fallback_application_name load_balance_hosts
	timeout dial_timeout read_timeout write_timeout keepalives keepalives_count keepalives_idle keepalives_interval`)

// adopt takes out the options of other drivers, which pgx would send as session settings. With binary_parameters, lib/pq
// works behind a pooler that cannot keep prepared statements, so pgx must not need them either.
func adopt(config *pgx.ConnConfig, given map[string]int) error {
	switch strings.ToLower(config.RuntimeParams["binary_parameters"]) {
	case "", "no", "off", "false", "f", "0":
	case "yes", "on", "true", "t", "1":
		if given["default_query_exec_mode"] == 0 {
			config.DefaultQueryExecMode = pgx.QueryExecModeExec
		}
	default:
		return login.BadValue("binary_parameters")
	}
	for _, name := range harmless {
		delete(config.RuntimeParams, name)
	}
	return nil
}

var settingName = regexp.MustCompile(`^[\pL\pN_.$ -]+$`)

// checkSetting refuses an address or login option that pgx does not know. pgx would send it as a session setting, and
// the server would refuse it only after a login that ignored the option.
func checkSetting(name string) error {
	switch folded := login.Fold(name); {
	case !settingName.MatchString(name): // the DSN is in another format, so the name may contain the password
		return errDSN
	case slices.Contains([]string{"host", "hostaddr", "server", "datasource", "port", "database", "dbname"}, folded):
		return login.Unsupported(name, "write the DSN as postgres://user@host:port/database")
	case login.AboutTLS(name) && name != "ssl_renegotiation_limit":
		return login.Unsupported(name, "use sslmode, sslrootcert, sslcert and sslkey")
	}
	return login.Refuse(name)
}

// optionsOf counts how often a valid DSN gives each option a value. It parses the DSN itself, because pgx mixes in
// settings from the environment. It refuses a value that has swallowed the password.
func optionsOf(dsn string) (map[string]int, error) {
	given := make(map[string]int)
	scheme, rest, _ := strings.Cut(dsn, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		for _, o := range login.Spaces.Options(dsn) {
			switch {
			case !settingName.MatchString(o.Name):
				return nil, errDSN
			case !strings.HasSuffix(o.Name, "password") && !strings.HasPrefix(o.Written, "'") && login.HasPassword(o.Value):
				return nil, errPairs
			case o.Value != "":
				given[o.Name]++
			}
		}
		return given, nil
	}
	if at := strings.IndexAny(rest, "@/"); at >= 0 && rest[at] == '@' {
		if _, password, _ := strings.Cut(rest[:at], ":"); password != "" {
			given["password"]++
		}
		rest = rest[at:]
	}
	_, query, _ := strings.Cut(rest, "?")
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if name, err := url.PathUnescape(name); err == nil && value != "" {
			given[name]++
		}
	}
	return given, nil
}

var badValue = regexp.MustCompile(`: (?:invalid|unknown|cannot parse) (channel_binding|connect_timeout|default_query_exec_mode|` +
	`\w+_cache_capacity|m\w\w_protocol_version|pool_\w+|require_auth|sslcertmode|target_session_attrs)|: (pool_max_conns) too small`)

// parseError strips anything that might quote the DSN from pgx's error. pgx may fail to
// mask the password in a malformed DSN, and its error value holds the original text.
func parseError(err error) error {
	if parse := new(pgconn.ParseConfigError); errors.As(err, &parse) {
		if _, tls, ok := strings.Cut(err.Error(), "failed to configure TLS"); ok {
			return fmt.Errorf("dsn: TLS cannot be configured%s", tls)
		}
		if option := badValue.FindStringSubmatch(err.Error()); option != nil {
			return login.BadValue(option[1] + option[2])
		}
	}
	return errDSN
}

// errDSN replaces driver errors that might quote the DSN.
var errDSN = errors.New("dsn cannot be parsed: write it as postgres://user:password@host:port/database?option=value, " +
	"with special characters percent-encoded, or as host=name user=name password='in quotes' dbname=name")

var errPairs = errors.New("dsn has its password inside another option's value: separate the options with spaces, and write an empty value as ''")
