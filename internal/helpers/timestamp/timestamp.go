// Package timestamp reads times as people copy them from databases and logs.
package timestamp

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"time"
)

// ErrNoZone means that a time has no zone, or only a name such as CST, which several zones share.
var ErrNoZone = errors.New("has no offset from UTC: end it with a zone such as Z or +01:00")

var errNoTime = errors.New("is not a time with a zone: give one such as 2030-01-31T15:04:05Z or '2030-01-31 16:04:05+01'")

// layouts lists the forms of a time without its zone. Any seconds may have a fraction, after a period or a comma.
var layouts = []string{
	"2006-01-02T15:04:05",
	"2006-01-02 15:04:05",
	"2006-01-02T15:04",
	"2006-01-02 15:04",
	"2006/01/02 15:04:05",
	"Mon 2006-01-02 15:04:05",  // systemd
	"02/Jan/2006:15:04:05",     // access logs
	"Mon, 2 Jan 2006 15:04:05", // HTTP and mail
	"Mon Jan 2 15:04:05 2006",  // git
}

// parts splits a text into the local time, the hours and minutes of its offset, and the name of its zone.
// It matches every line of text.
var parts = regexp.MustCompile(`^(.*?) ?` +
	`(?:([+-]\d\d)(?::?(\d\d))?(?: [A-Z]{3,5}| [+-]\d+)?|([A-Z]+))?` + // Go adds a name to the offset
	`(?:\[[\w/+-]+\]| M=[+-][\d.]+)?$`) // Java adds a region, and Go its monotonic clock

// Parse returns the time in s, in UTC. It accepts RFC 3339 and forms such as "2030-01-31 15:04:05+00",
// "2030-01-31 15:04:05,123 +0100" and "2030-01-31 15:04:05 UTC". It never guesses a zone.
// An error does not quote s, and reads well after the name of a field.
func Parse(s string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, s)
	if err == nil {
		return t.UTC(), nil
	}
	local, offset := split(s)
	for _, layout := range layouts {
		t, err := time.Parse(layout+"Z0700", local+cmp.Or(offset, "Z"))
		if err != nil {
			continue
		}
		if offset == "" {
			return time.Time{}, ErrNoZone
		}
		return t.UTC(), nil
	}
	return time.Time{}, errNoTime
}

// split returns the local time in s, and its offset as Z or +0100. The offset is empty if it is unknown.
func split(s string) (local, offset string) {
	line := strings.Join(strings.Fields(s), " ")
	match := parts.FindStringSubmatch(strings.ToUpper(line))
	if hours := match[2]; hours != "" {
		return match[1], hours + cmp.Or(match[3], "00")
	}
	switch match[4] {
	case "Z", "UTC", "GMT":
		return match[1], "Z"
	}
	return match[1], ""
}
