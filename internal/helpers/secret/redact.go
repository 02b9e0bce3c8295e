package secret

import (
	"errors"
	"net/url"
	"strings"
)

// RedactURL returns err without the URL that net/url or net/http adds.
func RedactURL(err error) error {
	if e := (*url.Error)(nil); errors.As(err, &e) {
		return e.Err
	}
	return err
}

// RedactProcessOutput returns err without the output of a credential_process, which the AWS SDK quotes if it cannot parse it.
func RedactProcessOutput(err error) error {
	if before, _, quotes := strings.Cut(err.Error(), "parse failed of process output"); quotes {
		return errors.New(before + "the output of credential_process cannot be read")
	}
	return err
}

// Torn reports whether a URL has a stray @, which suggests an unescaped delimiter in its password.
// Part of the password would then be looked up as a host, or shown as a path or an option.
func Torn(dsn string) bool {
	authority, stray := split(dsn)
	return stray || strings.Count(authority, "@") > 1
}

// TornAfterHost is [Torn] for URLs that package net/url parses. It accepts an @ inside
// the user or the password, which that package reads correctly.
func TornAfterHost(dsn string) bool {
	_, stray := split(dsn)
	return stray
}

// split returns a URL's authority, and reports whether an @ follows it anywhere but in an option's value.
func split(dsn string) (authority string, stray bool) {
	_, rest, _ := strings.Cut(dsn, "://")
	rest, fragment, _ := strings.Cut(rest, "#")
	rest, query, _ := strings.Cut(rest, "?")
	authority, path, _ := strings.Cut(rest, "/")
	for option := range strings.SplitSeq(query, "&") {
		if name, _, _ := strings.Cut(option, "="); strings.Contains(name, "@") {
			return authority, true
		}
	}
	return authority, strings.Contains(path+fragment, "@")
}
