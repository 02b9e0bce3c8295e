// Package shopfile reads and checks a shop file, and opens its databases, publishers and sources.
package shopfile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// place is a line of a shop file. The zero place is the command line.
type place struct {
	path string
	line int
}

func (at place) errorf(format string, args ...any) error {
	if at.path == "" {
		return cli.Usagef(format, args...)
	}
	return cli.Usagef("%s:%d: %w", at.path, at.line, fmt.Errorf(format, args...))
}

// beside resolves a path relative to the shop file's folder.
func (at place) beside(path string) string {
	if at.path == "" || filepath.IsAbs(path) {
		return path
	}
	path = filepath.Join(filepath.Dir(at.path), path)
	abs, _ := filepath.Abs(path) // so that one file has one name
	return cmp.Or(abs, path)
}

// setting is a key of a shop file with its value.
type setting struct {
	place
	key, value string
	producers  []namedProducer // only for producersKey
}

// Entry is one outbox of a shop file, or a pattern, with the defaults applied.
type Entry struct {
	place
	Name     string
	settings map[string]setting // dsn-env and similar keys are stored under dsn, publish and from
	Flags    relayflags.Flags
	// inheritsPublish is true if the entry has its own from, but its publish is that of the defaults.
	inheritsPublish bool
}

// secretKeys are the keys whose value is a URL, or names the file or variable that holds a URL.
var secretKeys = []string{"dsn", "dsn-env", "dsn-file", "from", "from-env", "from-file", "publish", "publish-env", "publish-file"}

var outboxName = regexp.MustCompile(`^[\pL\pN][\pL\pM\pN_.-]*$`) // a bound on the length would take megabytes

// IsName reports whether an entry could have this name.
func IsName(name string) bool {
	return outboxName.MatchString(name) && utf8.RuneCountInString(name) <= 64
}

// The limits of a shop file.
const (
	maxSize     = 4 << 20 // bytes
	maxEntries  = 10_000
	maxValue    = 16 << 10 // bytes
	maxMistakes = 50       // the most that are reported
)

// Read reads a shop file and reports every mistake with its line. It reads no secrets.
func Read(path string) ([]*Entry, error) {
	data, err := secret.ReadBytes(path, maxSize)
	if failed, ok := errors.AsType[*os.PathError](err); ok && strings.ContainsAny(path, "@=") {
		failed.Path = cli.Shown(path) // the path may be a misplaced DSN
	}
	if err != nil {
		return nil, cli.Usagef("config: %w: `outbox config example` prints a file to start from", err)
	}
	r := reader{path: path, flags: new(relayflags.Flags).ForFile(), read: make(map[*yaml.Node]map[string]setting)}
	var entries []*Entry
	lines, root := r.parse(data)
	if root != nil {
		entries = r.entries(root)
	}
	r.blameSpaces(lines)
	return entries, errors.Join(r.errs...)
}

// at returns the line of a setting, or else the entry's.
func (e *Entry) at(key string) place {
	if s, ok := e.settings[key]; ok {
		return s.place
	}
	return e.place
}

// url returns the entry's dsn, publish or from, wherever the file says it is.
func (e *Entry) url(p *cli.Process, key string) (url string, err error) {
	s := e.settings[key]
	switch s.key {
	case "":
		hint := map[string]string{"publish": "; for an outbox that another process serves, give publish: none"}[key]
		return "", e.errorf("%s has no %s: give %[2]s-env, %[2]s-file or %[2]s%s", e.Name, key, hint)
	case key + "-env":
		url = p.Getenv(s.value)
		if url == "" {
			return "", s.errorf("%s: the environment variable %s is empty: set it", s.key, s.value)
		}
	case key + "-file":
		url, err = secret.ReadFile(s.beside(s.value))
		if err != nil { // omit the path, which may be a misplaced URL
			return "", s.errorf("%s: %w: name a readable file", s.key, errors.Unwrap(err))
		}
		if url == "" {
			return "", s.errorf("%s: the file is empty: write the URL into it", s.key)
		}
	default:
		url = s.value
	}
	isDSN, options := key == "dsn", ""
	if key == "publish" && broker.IsDatabase(url) || key == "from" && broker.IsSubscription(url) {
		dsn, _ := broker.CutOptions(url) // they are no part of a path
		isDSN, url, options = true, dsn, url[len(dsn):]
	}
	scheme, path, _ := strings.Cut(url, ":")
	local := database.IsFileScheme(scheme) || strings.EqualFold(scheme, "file") && key == "publish"
	if s.key == key && local && path != "" && !strings.HasPrefix(path, ":") && !strings.HasPrefix(path, "file:") {
		url = scheme + ":" + s.beside(strings.TrimPrefix(path, "//"))
	}
	if isDSN && e.path != "" {
		url = login.Beside(url, e.beside("."))
	}
	return url + options, nil
}
