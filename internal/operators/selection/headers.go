package selection

import (
	"errors"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// ParseHeader parses a filter's header in the form NAME=VALUE. The error's text lacks its subject, the header.
func ParseHeader(text string) (name, value string, err error) {
	name, value, found := strings.Cut(text, "=")
	if !found {
		return "", "", errors.New("is not NAME=VALUE: give one such as tenant=acme")
	}
	return name, value, CheckHeader(name, value)
}

// CheckHeader returns an error if a filter cannot have the header. The error's text lacks its subject, and never has the value.
func CheckHeader(name, value string) error {
	switch {
	case name == "":
		return errors.New("has no name: give one such as tenant=acme")
	case !frozen.ValidHeaderName(name) || strings.Contains(name, "="):
		return errors.New("has an invalid name: use visible ASCII without a colon, as in tenant=acme")
	case value == "": // an unset variable would select the messages that lack the header
		return errors.New("has an empty value: give one such as tenant=acme")
	case !frozen.ValidHeaderValue(value):
		return errors.New("has an invalid value: use UTF-8 without line breaks")
	}
	return nil
}
