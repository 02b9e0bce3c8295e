package ui

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// ServeHTTP answers requests for the page's path and below it.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) { p.handler.ServeHTTP(w, r) }

// routes registers the assets in mux, and an outbox's pages under the path pattern in the argument
// below. pageOf returns the outbox's page for a request.
func (s *site) routes(mux *http.ServeMux, below string, pageOf func(*http.Request) (*Page, error)) http.Handler {
	at := func(method, path string, h func(*Page, http.ResponseWriter, *http.Request) error) {
		mux.HandleFunc(method+" "+s.path+below+path, func(w http.ResponseWriter, r *http.Request) {
			page, err := pageOf(r)
			if err != nil {
				s.fail(w, r, err)
				return
			}
			ctx := selection.WatchHeaders(r.Context())
			if timeout := timeoutOf(method, path); timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeoutCause(ctx, timeout, errSlow)
				defer cancel()
			}
			if err := h(page, w, r.WithContext(ctx)); err != nil {
				page.fail(w, r, err)
			}
		})
	}
	at("GET", "{$}", (*Page).overview)
	at("GET", "parked", (*Page).parked)
	at("GET", "parked/{pos}", (*Page).message)
	at("GET", "parked/{pos}/edit", (*Page).editForm)
	at("POST", "parked/{pos}/edit", (*Page).confirmEdit)
	at("GET", "history", (*Page).history)
	at("GET", "find", (*Page).find)
	at("GET", "undo", (*Page).undo)
	at("GET", "replay", (*Page).replay)
	at("GET", "controls", (*Page).controls)
	at("GET", "audit", (*Page).audit)
	at("GET", "act/{action}", (*Page).confirm)
	at("POST", "act/{action}", (*Page).act)
	at("GET", "act/{action}/{order}", (*Page).showOrder)
	at("POST", "act/{action}/{order}", (*Page).stop)
	for name, a := range assets {
		mux.Handle("GET "+s.path+"assets/"+name, a)
	}
	mux.HandleFunc("GET "+s.path, func(w http.ResponseWriter, r *http.Request) { s.fail(w, r, errNotFound) })
	return s.secured(http.NewCrossOriginProtection().Handler(mux))
}

// timeoutOf returns the timeout of a route, or 0 for none.
func timeoutOf(method, path string) time.Duration {
	switch {
	case path == "act/{action}": // an action and its selection use small transactions
		return 0
	case path == "find", path == "history", path == "parked": // a search sets its own
		return 0
	case method == "POST" && path == "parked/{pos}/edit":
		return editPatience
	}
	return patience
}

// secured adds the security headers and access checks.
func (s *site) secured(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; "+
			"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if !s.knows(r.Host) {
			s.log.WarnContext(r.Context(), "ui: refused a request for an unknown host", "remote", r.RemoteAddr)
			http.Error(w, "This host name is not allowed: add it to the configuration (outbox ui --host), or use an IP address.", http.StatusMisdirectedRequest)
			return
		}
		who, ok := s.auth.who(r)
		if !ok {
			if r.Header.Get("Authorization") != "" {
				s.log.WarnContext(r.Context(), "ui: refused a wrong token or password", "remote", r.RemoteAddr)
			}
			h.Set("WWW-Authenticate", `Basic realm="outbox: your name, and the token or password", charset="UTF-8"`)
			http.Error(w, "Give your name, and the token or password that was configured.", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), whoKey{}, who)))
	})
}

// knows reports whether host is allowed. IP addresses always are: they cannot be rebound.
func (s *site) knows(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = strings.ToLower(strings.TrimSuffix(strings.Trim(name, "[]"), "."))
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	return name == "localhost" || slices.Contains(s.hosts, name)
}

type whoKey struct{}

// whoOf returns the user of a request, or "" without authentication.
func whoOf(r *http.Request) string {
	who, _ := r.Context().Value(whoKey{}).(string)
	return who
}
