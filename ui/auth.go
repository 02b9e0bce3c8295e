package ui

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
)

// auth authenticates requests. It compares hashes, so timing does not depend on length.
type auth struct {
	token, user, password *[sha256.Size]byte
}

func newAuth(cfg Config) auth {
	hash := func(s string) *[sha256.Size]byte {
		if s == "" {
			return nil
		}
		sum := sha256.Sum256([]byte(s))
		return &sum
	}
	return auth{token: hash(cfg.Token), user: hash(cfg.User), password: hash(cfg.Password)}
}

// on reports whether credentials are configured.
func (a *auth) on() bool { return a.token != nil || a.password != nil }

// who returns the user of a request and reports whether its credentials are valid.
func (a *auth) who(r *http.Request) (string, bool) {
	if !a.on() {
		return "", true
	}
	const bearer = "Bearer "
	if h := r.Header.Get("Authorization"); len(h) > len(bearer) && strings.EqualFold(h[:len(bearer)], bearer) {
		return "bearer of the token", same(a.token, h[len(bearer):])
	}
	name, secret, ok := r.BasicAuth()
	if !ok || len(name) > dialect.MaxWho || !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return "", false
	}
	user, password, token := same(a.user, name), same(a.password, secret), same(a.token, secret)
	switch {
	case user && password:
		return name, true
	case token && name != "":
		return name, true
	case token:
		return "bearer of the token", true
	}
	return "", false
}

// same compares in constant time.
func same(want *[sha256.Size]byte, got string) bool {
	sum := sha256.Sum256([]byte(got))
	return want != nil && subtle.ConstantTimeCompare(want[:], sum[:]) == 1
}
