package sqlite

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

const (
	memory = ":memory:"
	scheme = "sqlite:" // the prefix of the outbox command's DSN
)

// File returns the path of the file that [Open] would open for name, or "" for a
// database in memory.
func File(name string) (string, error) {
	src, err := resolve(name)
	if err != nil || src.inMemory() {
		return "", err
	}
	return src.path, nil
}

// source is a database and the caller's options for it.
type source struct {
	path    string
	options url.Values
}

func (s source) inMemory() bool {
	return s.path == memory || s.options.Get("mode") == "memory" || s.options.Get("vfs") == "memdb"
}

// resolve parses name. A stored outbox may have the whole name as its path, so a file with exactly that name may hold the
// user's data. resolve never silently opens another database instead of that file.
func resolve(name string) (source, error) {
	src, err := parse(secret.Trim(name))
	switch {
	case src.path == name || strings.HasPrefix(name, scheme) || !exists(name):
		return src, err
	case err == nil && exists(src.path):
		return source{}, fmt.Errorf("sqlite: %q names the file %q, but a file with the whole name exists too: "+
			"move away the one you do not use", name, src.path)
	}
	return source{path: name}, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func parse(name string) (source, error) {
	path, query, _ := strings.Cut(name, "?")
	switch {
	case strings.HasPrefix(name, scheme):
		return source{}, fmt.Errorf("sqlite: path %q looks like a DSN: give the path alone, %q, or %q for a file of that name",
			path, strings.TrimPrefix(path, scheme), "./"+path)
	case strings.HasPrefix(name, "file:"):
		uri, _, _ := strings.Cut(name, "#")
		uri, query, _ = strings.Cut(uri, "?")
		var err error
		path, err = pathOfURI(uri)
		if err != nil {
			return source{}, err
		}
	}
	switch {
	case path == "":
		return source{}, errors.New("sqlite: path is empty: name the database file")
	case strings.ContainsRune(path, 0):
		return source{}, fmt.Errorf("sqlite: path %q contains a NUL character: remove it", path)
	case query != "" && !strings.Contains(query, "=") && !strings.HasPrefix(query, "_") && !strings.HasPrefix(name, "file:"):
		return source{path: name}, nil // the question mark is part of the file's name
	}
	options, err := url.ParseQuery(query)
	if err != nil {
		return source{}, fmt.Errorf("sqlite: the options of %q are malformed: write them as ?name=value&name=value", path)
	}
	adopt(options)
	for _, option := range slices.Sorted(maps.Keys(options)) {
		if login.Refuse(option) != nil {
			return source{}, fmt.Errorf("sqlite: option %q is not supported, because SQLite has no login: "+
				"remove it, and protect the file with its permissions", option)
		}
		if option != onlyThisPool && !slices.Contains(knownOptions, option) || options.Get(option) == "" {
			return source{}, fmt.Errorf("sqlite: option %q is unknown or has no value: write a pragma as _pragma=name(value), "+
				"and a question mark in a file's name as in file:what%%3F.db", option)
		}
	}
	return source{path, options}, nil
}

// knownOptions lists the options of SQLite's URIs and of the driver. Both silently ignore all others.
var knownOptions = strings.Fields(`cache immutable mode modeof nolock psow vfs
	_auto_vacuum _busy_timeout _defensive _dqs _error_rc _fk _foreign_keys _inttotime _journal _journal_mode
	_pragma _query_only _sync _synchronous _texttotime _time_format _time_integer_format _timeout _timezone
	_txlock _vacuum`)

// pragmas maps the options of mattn's driver that this one lacks to the pragmas that they set.
var pragmas = map[string]string{
	"_cache_size": "cache_size", "_case_sensitive_like": "case_sensitive_like", "_cslike": "case_sensitive_like",
	"_defer_foreign_keys": "defer_foreign_keys", "_defer_fk": "defer_foreign_keys",
	"_ignore_check_constraints": "ignore_check_constraints", "_locking_mode": "locking_mode", "_locking": "locking_mode",
	"_recursive_triggers": "recursive_triggers", "_rt": "recursive_triggers", "_secure_delete": "secure_delete",
}

// adopt translates the options of mattn's and ncruces's drivers. It drops those that only configure such a driver.
func adopt(options url.Values) {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		switch value := options.Get(name); {
		case value == "":
			continue
		case pragmas[name] != "":
			options.Add("_pragma", pragmas[name]+"("+value+")")
		case name == "_loc" && strings.EqualFold(value, "auto"):
			options.Add("_timezone", "Local")
		case name == "_loc":
			options.Add("_timezone", value)
		case name != "_mutex" && name != "_stmt_cache_size" && name != "_timefmt":
			continue
		}
		options.Del(name)
	}
}

// pathOfURI follows https://www.sqlite.org/uri.html.
func pathOfURI(uri string) (string, error) {
	path := strings.TrimPrefix(uri, "file:")
	if rest, ok := strings.CutPrefix(path, "//"); ok {
		path = strings.TrimPrefix(rest, "localhost")
		if !strings.HasPrefix(path, "/") {
			return "", errors.New("sqlite: the URI names a host: write file:relative/path.db or file:///absolute/path.db")
		}
	}
	path, err := url.PathUnescape(path)
	if err != nil {
		return "", fmt.Errorf("sqlite: %q has an %w: write a percent sign as %%25", uri, err)
	}
	if rest := strings.TrimPrefix(path, "/"); filepath.VolumeName(rest) != "" {
		return rest, nil // file:///C:/…
	}
	return path, nil
}

// dsn returns the driver's name for the source, with Open's defaults.
func (s source) dsn() string {
	options := url.Values{
		"_busy_timeout": {strconv.FormatInt(busyTimeout.Milliseconds(), 10)},
		"_journal_mode": {"WAL"}, "_synchronous": {"FULL"}, "_txlock": {"immediate"}, "_dqs": {"0"},
	}
	// The caller's setting, in any of its spellings, overrides a default.
	for _, pragma := range s.options["_pragma"] {
		if end := strings.IndexAny(pragma, "(="); end >= 0 {
			options.Del("_" + strings.ToLower(strings.TrimSpace(pragma[:end])))
		}
	}
	for short, long := range map[string]string{"_timeout": "_busy_timeout", "_journal": "_journal_mode", "_sync": "_synchronous"} {
		if s.options.Has(short) {
			options.Del(long)
		}
	}
	maps.Copy(options, s.options)
	options.Del(onlyThisPool)

	path := (&url.URL{Path: filepath.ToSlash(s.path)}).EscapedPath()
	switch {
	case strings.HasPrefix(path, "/"):
		path = "//" + path // an empty authority
	case filepath.VolumeName(s.path) != "":
		path = "///" + path // file:///C:/…
	}
	return "file:" + path + "?" + options.Encode()
}
