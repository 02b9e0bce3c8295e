package ui

import (
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// queryOf is like [parseQuery] for a page that changes nothing. It ignores unknown fields, which links and proxies may add.
func queryOf(r *http.Request, known ...string) (url.Values, error) {
	pairs := slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name) // a broken name is unknown
		return !slices.Contains(known, name)
	})
	return parseQuery(strings.Join(pairs, "&"), known)
}

// parseQuery returns the fields that are filled in. It refuses a broken query and an unknown field,
// since an action that drops a filter would take too many messages.
func parseQuery(query string, known []string) (url.Values, error) {
	given, err := url.ParseQuery(query)
	if err != nil {
		return nil, unreadable("address", "Use the page's forms, or write ; as %3B and % as %25.")
	}
	q := url.Values{}
	for name, values := range given {
		for _, value := range values {
			value = unmarked(value)
			if name == "id" || name == "limit" {
				value = strings.TrimSpace(value)
			}
			if value != "" {
				q.Add(name, value)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(q)) {
		if !slices.Contains(known, name) {
			title := "The field " + strconv.Quote(text.Clip(name, 40)) + " does not apply here"
			return nil, failure{http.StatusBadRequest, title, "Leave it out. This page takes " + strings.Join(known, ", ") + "."}
		}
		q[name], err = valuesOf(name, q[name])
		if err != nil {
			return nil, err
		}
	}
	return q, nil
}

// valuesOf checks a field's values, and returns those that count.
func valuesOf(name string, values []string) ([]string, error) {
	values = slices.Compact(values)
	isList := name == "id" || name == "state"
	selects := slices.Contains([]string{"key", "topic", "type", "header", "destination", "error", "name"}, name)
	isCheckbox := slices.Contains([]string{"all", "emptykey", "exact", "failed", "off", "reorder"}, name)
	saysNo := slices.Contains([]string{"0", "f", "false", "n", "no", "off"}, strings.ToLower(values[0]))
	switch {
	case selects && len(values) > 1:
		return nil, failure{http.StatusBadRequest, "The field " + strconv.Quote(name) + " is repeated", "Give it once."}
	case isCheckbox && saysNo: // any value would check it
		return nil, unreadable("field "+strconv.Quote(name), "Give 1, or leave it out.")
	case !isText(values[0]):
		return nil, unreadable(name, "It has characters that Enqueue does not allow. Select by another field.")
	case isList:
		return values, nil
	}
	return values[:1], nil
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }

// encoded returns the query that [parseQuery] reads as q, in a form that templates do not escape again.
func encoded(q url.Values) template.URL {
	safe := make(url.Values, len(q))
	for name, values := range q {
		for _, value := range values {
			safe.Add(name, protected(value))
		}
	}
	query := strings.ReplaceAll(safe.Encode(), "+", "%20") // a template would write + as an entity
	return template.URL(query)                             //nolint:gosec // Encode escapes all special characters
}

// unreadable returns the error for a field of a form.
func unreadable(field, advice string) error {
	return failure{http.StatusBadRequest, "The " + field + " cannot be read", advice}
}

// durationOf parses a field that holds a duration above 0. An empty field gives 0.
func durationOf(field, text string) (time.Duration, error) {
	text = strings.ReplaceAll(text, " ", "")
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, unreadable(field, "Give a time above 0 in hours, minutes or seconds, for example 2h30m.")
	}
	return d, nil
}
