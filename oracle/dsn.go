package oracle

import (
	"context"
	"database/sql/driver"
	"errors"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	goora "github.com/sijms/go-ora/v2"

	"github.com/outbox-suite/outbox/internal/engines/login"
)

// accepted lists the valid values of some options. go-ora would silently treat any other value as the default, or as
// true.
var accepted = map[string]string{
	"AUTH TYPE":     "NORMAL|OS|KERBEROS|TCPS",
	"DBA PRIVILEGE": "NONE|SYSDBA|SYSOPER|SYSASM|SYSBACKUP|SYSDG|SYSKM|SYSRAC",
	"SSL":           "TRUE|FALSE|ENABLED?|DISABLED?",
	"SSL VERIFY":    "TRUE|FALSE|ENABLED?|DISABLED?",
}

var (
	// repeatable matches the options that may occur more than once: lists, and options that do not affect the login,
	// the server's address or encryption.
	repeatable = regexp.MustCompile(`^(SERVER|AUTH SERV|.*TIMEOUT|TRACE .*|.*_OOB|ENABLE URGENT .*|PREFETCH_ROWS|LOB FETCH|` +
		`LANGUAGE|TERRITORY|.*CHARSET|PROGRAM|CID|SERVER LOCATION)$`)
	// misread matches a harmless name=value that go-ora would take for true, or for its own default.
	misread = regexp.MustCompile(`(?i)^((.*_OOB|ENABLE URGENT .*)=(FALSE|DISABLED?|NO|OFF|0)|PREFETCH_ROWS=(|.*\D.*))$`)
)

// checkOptions refuses, by name, an option that go-ora lacks or would misread. If a misread
// option is harmless, it drops the option, so that the default applies.
func checkOptions(options url.Values) error {
	seen, hasPassword := make(map[string]bool), false
	for name := range options {
		hasPassword = hasPassword || strings.Contains(strings.ToUpper(name), " PASS")
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		upper := strings.ToUpper(name)
		pattern, limited := accepted[upper]
		switch unknown := upper != "PASSWORD_FILE" && driverLacks(name); {
		case unknown && hasPassword: // the name may be a part of it
			return errors.New("dsn has an unknown option beside a password: remove it, or percent-encode the password")
		case unknown:
			return login.Unsupported(name, "remove it, or spell it as go-ora does; a file with the password is password_file, and tokens are not supported")
		case !repeatable.MatchString(upper) && (seen[upper] || len(options[name]) > 1):
			return login.Unsupported(name, "give it only once")
		case limited && !regexp.MustCompile("^(?i:"+pattern+")$").MatchString(options.Get(name)):
			return login.Unsupported(name, "remove it, or give it a value that matches "+pattern)
		case misread.MatchString(name + "=" + options.Get(name)):
			options.Del(name)
		}
		seen[upper] = true
	}
	return nil
}

// driverLacks reports whether go-ora does not know the option.
func driverLacks(name string) bool {
	_, err := goora.ParseConfig("oracle://host:1/service?" + url.Values{name: {""}}.Encode())
	return err != nil && (strings.HasPrefix(err.Error(), "unknown URL option") || strings.Contains(err.Error(), "this feature"))
}

// cutPasswordFile removes the option password_file, and returns its source or nil.
func cutPasswordFile(u *url.URL, options url.Values) (login.Source, error) {
	for name := range options {
		if !strings.EqualFold(name, login.PasswordFile) {
			continue
		}
		path := options.Get(name)
		options.Del(name)
		switch password, _ := u.User.Password(); {
		case password != "":
			return nil, login.Both(login.PasswordFile)
		case u.User.Username() == "":
			return nil, errors.New("dsn option password_file needs a user: put one before the @")
		}
		return login.File(login.PasswordFile, path)
	}
	return nil, nil
}

// An account is a DSN, and the source of its password if that is in a file.
type account struct {
	url      url.URL
	password login.Source
}

// dsn returns the DSN with the current password.
func (a *account) dsn(ctx context.Context) (string, error) {
	u := a.url
	if a.password != nil {
		password, err := a.password.Get(ctx)
		if err != nil {
			return "", err
		}
		u.User = url.UserPassword(u.User.Username(), password)
	}
	return u.String(), nil
}

// A connector logs in with the account's current DSN.
type connector struct {
	account *account
	driver  driver.Driver
	connect func(ctx context.Context, dsn string) (driver.Conn, error)
}

// Driver implements [driver.Connector].
func (c connector) Driver() driver.Driver { return c.driver }

// Connect implements [driver.Connector].
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	dsn, err := c.account.dsn(ctx)
	if err != nil {
		return nil, err
	}
	return c.connect(ctx, dsn)
}
