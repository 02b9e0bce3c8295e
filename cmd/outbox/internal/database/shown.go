package database

import (
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/login"
	shellword "github.com/outbox-suite/outbox/internal/operators/shell"
)

var (
	// plainURL matches a server's DSN that has no room for a secret: it has no password, and no options but these.
	plainURL = regexp.MustCompile(`^\w+://([\w.-]+@)?[\w.-]+(:\d+)?/[\w.-]*([?&](sslmode=[\w-]+|(password|token)_file=[^&@]+))*$`)
	// plainOptions matches the options of a file that hold no secret. A pragma may hold a key.
	plainOptions = regexp.MustCompile(`^(&(_pragma=(busy_timeout|journal_mode|synchronous|foreign_keys)\(\w+\)|(mode|cache|_txlock|_busy_timeout|_journal_mode)=\w+))*$`)
)

// Shown returns dsn for a suggested command, with absolute paths. It reports false if dsn may hold a secret.
func (e Engine) Shown(dsn string) (string, bool) {
	folder, err := filepath.Abs(".")
	if err != nil {
		return "", false
	}
	if e.File == nil {
		if !plainURL.MatchString(dsn) {
			return "", false
		}
		return login.Beside(dsn, folder), true
	}
	path, err := e.File(dsn)
	if err != nil || path == "" {
		return "", false
	}
	name, options, hasOptions := strings.Cut(dsn, "?")
	if hasOptions && !plainOptions.MatchString("&"+options) || strings.Contains(name, ";") || e.further && strings.ContainsAny(name, "@=#") {
		return "", false
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(folder, path)
	}
	shown := e.schemes[0] + ":" + path
	if strings.Contains(path, "?") { // it would begin the options
		shown = "file:" + (&url.URL{Path: filepath.ToSlash(path)}).EscapedPath()
	}
	if hasOptions {
		shown += "?" + options
	}
	return shown, true
}

// DependsOnFolder reports whether dsn has a relative path: that of its database, or of its password's file.
func (e Engine) DependsOnFolder(dsn string) bool {
	if e.File == nil {
		return login.Beside(dsn, string(filepath.Separator)) != dsn
	}
	path, err := e.File(dsn)
	return err == nil && path != "" && !filepath.IsAbs(path)
}

// PageFlags returns the flags of place for the web page, which shows no server's DSN. Its readers may have no login there.
// It names even the default prefix, because their shells may have another in OUTBOX_PREFIX.
func (e Engine) PageFlags(place shellword.Place) string {
	flags := place.Flags
	if e.File == nil && strings.HasPrefix(flags, " --dsn ") {
		flags = shellword.AnyDSN + shellword.Selector(place.Tables)
	}
	const standard = " --prefix " + outbox.DefaultPrefix
	isStandard := place.Tables.Prefix == "" || place.Tables.Prefix == outbox.DefaultPrefix
	if isStandard && !strings.HasPrefix(flags, " --config ") && !strings.HasSuffix(flags, standard) {
		flags += standard
	}
	return flags
}
