package ui

import (
	"html/template"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox"
)

// A form is the data of one of the templates in forms.html.
type form struct {
	Name   string
	values url.Values
}

func blankForm(name string) form { return form{Name: name} }

// formOf returns the form that has sent r, as it was filled in. Its Name is empty if there is none.
func formOf(r *http.Request) form {
	name := path.Base(r.Pattern)
	if name == "{action}" && r.Method == http.MethodGet {
		name = r.PathValue("action")
	}
	switch name {
	case outbox.ActionRequeue, outbox.ActionDiscard:
		name = "parked"
	case "parked", "history", "find", outbox.ActionReplay, outbox.ActionUndo:
	default:
		if !actions[name].scoped {
			return form{}
		}
	}
	f := form{name, r.URL.Query()}
	for _, values := range f.values {
		for i := range values {
			values[i] = unmarked(values[i])
		}
	}
	return f
}

// Typed returns a field as it was given.
func (f form) Typed(name string) string { return strings.Join(f.values[name], " ") }

// Field returns the attributes of an input.
func (f form) Field(name string) template.HTMLAttr { return field(name, f.Typed(name)) }

// Box returns the attributes of a checkbox.
func (f form) Box(name, value string) template.HTMLAttr {
	attributes := `type="checkbox" ` + field(name, value)
	if slices.Contains(f.values[name], value) || value == "1" && f.Typed(name) != "" {
		attributes += " checked"
	}
	return attributes
}

// IsFilled reports whether any field has a value.
func (f form) IsFilled() bool { return len(f.values) > 0 }

// field returns the attributes of an input.
func field(name, value string) template.HTMLAttr {
	return template.HTMLAttr(`name="` + name + `" value="` + template.HTMLEscapeString(spelled(value)) + `"`) //nolint:gosec // the name is a constant, and the value is escaped
}
