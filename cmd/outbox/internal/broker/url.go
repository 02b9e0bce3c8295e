package broker

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/helpers/configerr"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// A brokerURL is the URL of a publisher or a source. It may list several servers, which package net/url cannot
// parse. Its methods record the first mistake in err, which never shows a value.
type brokerURL struct {
	scheme, rest string // before and after the colon
	process      *cli.Process
	log          *slog.Logger // for a publisher's warnings; may be nil
	receives     bool         // the URL is a source's

	servers string // host:port,host:port
	user    *url.Userinfo
	options map[string]string
	foreign []string // the options that only the other side has
	err     error
}

func newURL(p *cli.Process, publish string) *brokerURL {
	scheme, rest, _ := strings.Cut(publish, ":")
	return &brokerURL{scheme: strings.ToLower(scheme), rest: rest, process: p}
}

// failf records a mistake, unless an earlier mistake is recorded.
func (b *brokerURL) failf(format string, args ...any) {
	if b.err == nil {
		b.err = fmt.Errorf("%s: %w", b.scheme, fmt.Errorf(format, args...))
	}
}

func (b *brokerURL) malformed() {
	b.failf("url cannot be used: write it as %s://host:port,host:port/?option=value", b.scheme)
}

// optionNames lists the options of a broker: those of any connection, and those of only one side.
type optionNames struct{ connection, publisher, source string }

// known returns the options that b may have.
func (b *brokerURL) known(names optionNames) []string {
	own, other := names.publisher, names.source
	if b.receives {
		own, other = other, own
	}
	b.foreign = strings.Fields(other)
	return slices.Sorted(strings.FieldsSeq(names.connection + " " + own))
}

// parse reads a URL without a path, and refuses options that are not in known.
func (b *brokerURL) parse(known ...string) {
	path := b.parsePath(known...)
	if path != "" {
		b.malformed()
	}
}

// parsePath is like parse, but returns the URL's path.
func (b *brokerURL) parsePath(known ...string) (path string) {
	rest := strings.TrimPrefix(b.rest, "//")
	torn := secret.TornAfterHost("://" + rest)
	rest, query, _ := strings.Cut(rest, "?")
	b.servers, path, _ = strings.Cut(rest, "/")
	if at := strings.LastIndex(b.servers, "@"); at >= 0 {
		u, err := url.Parse("//" + b.servers[:at+1] + "host")
		torn = torn || err != nil
		if !torn {
			b.user, b.servers = u.User, b.servers[at+1:]
		}
	}
	if !torn && b.servers != "" {
		b.parseOptions(query, known...)
		torn = b.err != nil && b.user == nil && strings.Contains(query, "@")
		if torn {
			b.err = nil // it may quote a part of the password
		}
	}
	switch {
	case torn:
		b.failf("user and password cannot be read: percent-encode them and any other @, or give them in the environment")
	case b.servers == "":
		b.malformed()
	}
	return path
}

// parseOptions parses the options, which follow the ? in a broker's URL and the # in a webhook's URL.
func (b *brokerURL) parseOptions(query string, known ...string) {
	values, err := url.ParseQuery(query)
	if err != nil {
		b.failf("options cannot be read: write them as option=value&option=value, percent-encoded")
	}
	b.options = make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch {
		case !slices.Contains(known, name) && slices.Contains(b.foreign, name):
			side := "sources"
			if b.receives {
				side = "publishers"
			}
			b.failf("option %q is only for %s: use %s", name, side, strings.Join(known, ", "))
		case !slices.Contains(known, name):
			b.failf("option %s is unknown: use %s", cli.Shown(name), strings.Join(known, ", "))
		case len(values[name]) > 1:
			b.failf("option %q is given twice", name)
		case values[name][0] == "":
			b.failf("option %q is empty: give it a value, or leave it out", name)
		}
		b.options[name] = values[name][0]
	}
}

// urls returns one URL for each server, separated by commas.
func (b *brokerURL) urls() string {
	return b.scheme + "://" + strings.ReplaceAll(b.servers, ",", ","+b.scheme+"://")
}

// destination returns the topic mapping. The option prefix is prepended to each topic; the parameter
// one names the option that sends all topics to a single destination.
func (b *brokerURL) destination(one string) func(topic string) string {
	switch prefix, all := b.options["prefix"], b.options[one]; {
	case prefix != "" && all != "":
		b.failf("options prefix and %s exclude each other: give one", one)
	case all != "":
		return func(string) string { return all }
	case prefix != "":
		return func(topic string) string { return prefix + topic }
	}
	return nil
}

// number returns a numeric option, or 0 if it is absent.
func (b *brokerURL) number(name string) int {
	n, err := strconv.Atoi(b.options[name])
	if b.has(name) && (err != nil || n < 1) {
		b.failf("option %s: give a number above 0", name)
	}
	return n
}

// duration returns a duration option, or 0 if it is absent.
func (b *brokerURL) duration(name string) time.Duration {
	d, err := time.ParseDuration(b.options[name])
	if b.has(name) && (err != nil || d <= 0) {
		b.failf("option %s: give a duration above 0, for example 500ms or 2m", name)
	}
	return d
}

// boolean returns a boolean option, or the value absent if the option is not set.
func (b *brokerURL) boolean(name string, absent bool) bool {
	yes, err := strconv.ParseBool(cmp.Or(b.options[name], strconv.FormatBool(absent)))
	if err != nil {
		b.failf("option %s: give true or false", name)
	}
	return yes
}

// list returns the comma-separated values of an option.
func (b *brokerURL) list(name string) []string {
	return strings.Fields(strings.ReplaceAll(b.options[name], ",", " "))
}

// topics is like list, for an option that could be taken for a switch.
func (b *brokerURL) topics(name string) []string {
	if slices.Contains([]string{"true", "false", "1", "0"}, strings.ToLower(b.options[name])) {
		b.failf("option %s is not a switch: list the topics, or give * for all", name)
	}
	return b.list(name)
}

// required is like list, but refuses an empty one.
func (b *brokerURL) required(name, example string) []string {
	values := b.list(name)
	if len(values) == 0 {
		b.failf("option %s is missing: add it, as in ?%[1]s=%s", name, example)
	}
	return values
}

func (b *brokerURL) has(name string) bool { return b.options[name] != "" }

// otherNames holds the settings whose option or variable is not named after their Go field.
var otherNames = map[string]string{ //nolint:gosec // names of variables, not secrets
	"max-len": "option maxlen",
	"secrets": "OUTBOX_WEBHOOK_SECRETS or option secrets_file",
	"header":  "OUTBOX_WEBHOOK_AUTHORIZATION or option authorization_file",
}

// optionError returns err as a usage error that names the URL's options in place of Go fields. It returns nil for nil.
func optionError(err error) error {
	return cli.Usage(configerr.Rename(err, func(key string) string {
		return cmp.Or(otherNames[key], "option "+strings.ReplaceAll(key, "-", "_"))
	}))
}
