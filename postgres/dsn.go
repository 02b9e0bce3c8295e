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

	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// parse returns the settings of a DSN with Open's defaults, and the source of its passwords.
func parse(dsn string, password login.Source) (*pgx.ConnConfig, login.Source, error) {
	if secret.Torn(dsn) {
		return nil, nil, errDSN
	}
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		return nil, nil, parseError(err)
	}
	given := optionsOf(dsn)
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

var keyValue = regexp.MustCompile(`(?s)([^\s=]+)\s*=\s*('(?:\\.|[^'\\])*'|(?:\\.|[^\s\\])*)`)

// optionsOf counts how often a valid DSN gives each option a value. It parses the DSN itself, because pgx mixes in
// settings from the environment.
func optionsOf(dsn string) map[string]int {
	given := make(map[string]int)
	scheme, rest, _ := strings.Cut(dsn, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		for _, pair := range keyValue.FindAllStringSubmatch(dsn, -1) {
			if pair[2] != "" && pair[2] != "''" {
				given[pair[1]]++
			}
		}
		return given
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
	return given
}

var badValue = regexp.MustCompile(`: (?:invalid|unknown|cannot parse) (channel_binding|connect_timeout|default_query_exec_mode|` +
	`\w+_cache_capacity|m\w\w_protocol_version|require_auth|sslcertmode|target_session_attrs)`)

// parseError strips anything that might quote the DSN from pgx's error. pgx may fail to
// mask the password in a malformed DSN, and its error value holds the original text.
func parseError(err error) error {
	if parse := new(pgconn.ParseConfigError); errors.As(err, &parse) {
		if _, tls, ok := strings.Cut(err.Error(), "failed to configure TLS"); ok {
			return fmt.Errorf("dsn: TLS cannot be configured%s", tls)
		}
		if option := badValue.FindStringSubmatch(err.Error()); option != nil {
			return login.BadValue(option[1])
		}
	}
	return errDSN
}

// errDSN replaces driver errors that might quote the DSN.
var errDSN = errors.New("dsn cannot be parsed: write it as postgres://user:password@host:port/database?option=value, " +
	"with special characters percent-encoded")
