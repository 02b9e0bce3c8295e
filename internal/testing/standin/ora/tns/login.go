package tns

import (
	"context"
	"strings"
)

var errDenied = &Error{Code: 1017, Text: "invalid username/password; logon denied"}

// login checks the client's password and opens its session. If that fails, it tells the client and returns nil.
func (c *conn) login(ctx context.Context, db Database) Session {
	session, err := c.authenticate(ctx, db)
	if err != nil {
		_ = c.finish(status{}, err)
		return nil
	}
	c.out.bytes(piggybackAnswer, 5) // the session's NLS settings; without them, go-ora would query them
	c.out.zeros(2)
	c.out.int(1)
	c.out.zeros(1)
	c.out.pair("AUTH_NLS_LXLAN", "AMERICAN", 0)
	c.out.zeros(1)

	c.out.bytes(parametersMessage)
	c.out.int(2)
	c.out.pair("AUTH_SESSION_ID", "1", 0)
	c.out.pair("AUTH_SERIAL_NUM", "1", 0)
	_ = c.finish(status{}, nil) // the first call finds a closed socket

	c.in.discard() // the request for the version
	const banner, version = "stand-in", 19 << 24
	c.out.bytes(parametersMessage)
	c.out.sized([]byte(banner))
	c.out.int(version)
	_ = c.finish(status{}, nil)
	return session
}

// authenticate takes two calls: the client asks for a challenge, and then answers it.
func (c *conn) authenticate(ctx context.Context, db Database) (Session, error) {
	function, user, _ := c.readLogin()
	if function != challengeCall { // the client has no password
		return nil, errDenied
	}
	challenge := newChallenge(db.Password(user))
	challenge.write(&c.out)
	if err := c.finish(status{}, c.in.end()); err != nil {
		return nil, err
	}
	_, _, answer := c.readLogin()
	if !challenge.accepts(answer) {
		return nil, errDenied
	}
	return db.Open(ctx, user)
}

// readLogin reads either call of a login.
func (c *conn) readLogin() (function byte, user string, pairs map[string]string) {
	_, function = c.readHead()
	named := c.in.length() > 0
	c.in.int() // the mode
	count := c.in.length()
	c.in.skip(2) // pointers for the answer
	if named {
		user = fold(string(c.in.string()))
	}
	pairs = make(map[string]string)
	for range count {
		key, value := c.in.pair()
		pairs[key] = value
	}
	return function, user, pairs
}

// fold returns a user's name as the server keeps it.
func fold(name string) string {
	if strings.HasPrefix(name, `"`) {
		return strings.Trim(name, `"`)
	}
	return strings.ToUpper(name)
}
