package ui

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/selection"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

//go:embed pages/*.html
var pageFiles embed.FS

var templates = parsePages()

func parsePages() map[string]*template.Template {
	all := make(map[string]*template.Template)
	layout := template.Must(template.New("layout.html").Funcs(functions).ParseFS(pageFiles, "pages/layout.html", "pages/forms.html"))
	files, err := fs.Glob(pageFiles, "pages/*.html")
	if err != nil {
		panic(err) // the pattern is constant and valid
	}
	for _, f := range files {
		name := strings.TrimSuffix(strings.TrimPrefix(f, "pages/"), ".html")
		if name != "layout" && name != "forms" {
			all[name] = template.Must(template.Must(layout.Clone()).ParseFS(pageFiles, f))
		}
	}
	return all
}

// view is the data that every template receives.
type view struct {
	Title  string
	Page   string
	Root   string
	Shop   string
	Name   string
	Engine string
	Who    string
	Acts   bool
	Place  shell.Place
	Data   any
	// HeaderHint names a header that nearly matched a search without results.
	HeaderHint string
}

// Asset returns the URL of an asset.
func (v view) Asset(name string) string {
	return cmp.Or(v.Shop, v.Root) + "assets/" + name + "?v=" + assets[name].hash
}

// With returns v with other data, for a template that several pages share.
func (v view) With(data any) view {
	v.Data = data
	return v
}

// render writes a page.
func (s *site) render(w http.ResponseWriter, r *http.Request, status int, page, title string, data any) {
	v := view{
		Title: title, Page: page, Root: s.path, Shop: s.shop, Name: s.name, Engine: s.engine,
		Who: whoOf(r), Acts: s.auth.on(), Place: s.place, Data: data,
		HeaderHint: selection.HeaderHint(r.Context()),
	}
	var b bytes.Buffer
	if err := templates[page].ExecuteTemplate(&b, "layout.html", v); err != nil {
		s.log.ErrorContext(r.Context(), "ui: page failed", "page", page, "error", err)
		http.Error(w, "The page could not be rendered.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes())
}

// failure is an error response.
type failure struct {
	status        int
	title, Advice string
}

// Error returns the title of the error page.
func (f failure) Error() string { return f.title }

var (
	errNotFound = failure{http.StatusNotFound, "There is no such page", "Go to the overview, or back."}
	errReadOnly = failure{http.StatusForbidden, "This page is read-only", "To act, configure a token or a user with a password: see the documentation of outbox ui."}
	errSlow     = fmt.Errorf("no answer from the database within %v", patience)
)

// errorData is the data of the error page. It repeats the form, so that the operator keeps what they have typed.
type errorData struct {
	Advice string
	Form   form
}

// fail writes the error page for err.
func (s *site) fail(w http.ResponseWriter, r *http.Request, err error) {
	f := failure{http.StatusServiceUnavailable, "The database request failed", ""}
	switch {
	case errors.As(err, &f):
	case errors.Is(err, outbox.ErrInvalid):
		f = failure{http.StatusBadRequest, "That cannot be done", err.Error()}
	case r.Context().Err() != nil:
		return // the client is gone
	default:
		if errors.Is(err, context.DeadlineExceeded) {
			err = errSlow
		}
		s.log.ErrorContext(r.Context(), "ui: request failed", "path", r.URL.Path, "error", err)
		f.Advice = err.Error()
	}
	data := errorData{Advice: f.Advice}
	if f.status == http.StatusBadRequest || f.status == http.StatusServiceUnavailable && s.name != "" {
		data.Form = formOf(r)
	}
	s.render(w, r, f.status, "error", f.title, data)
}
