package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
)

// work counts the statements that a server runs, and the payloads that it returns.
type work struct{ statements, reads float64 }

// A tally returns the server's work so far.
type tally func(context.Context) (work, error)

// of returns the work for each of n messages while f runs.
func (t tally) of(ctx context.Context, n int, f func() error) (work, error) {
	before, err := t(ctx)
	if err != nil {
		return work{}, err
	}
	if err := f(); err != nil {
		return work{}, err
	}
	after, err := t(ctx)
	return work{(after.statements - before.statements) / float64(n), (after.reads - before.reads) / float64(n)}, err
}

// tallyMySQL uses the whole server's counters. A ping is an "admin command".
func tallyMySQL(_ context.Context, d *database) (tally, error) {
	return func(ctx context.Context) (work, error) {
		w := work{reads: math.NaN()}
		for _, name := range []string{"Questions", "Com_admin_commands"} {
			var n float64
			if err := d.admin.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE '"+name+"'").Scan(&name, &n); err != nil {
				return w, err
			}
			w.statements += n
		}
		return w, nil
	}, nil
}

// tallyPostgres leads all later pools through a tap. The server's own statistics lack pings and failed statements.
func tallyPostgres(ctx context.Context, d *database) (tally, error) {
	u, err := url.Parse(d.dsn)
	if err != nil || u.Host == "" {
		return nil, errors.New("counting statements needs the database's address: give -dsn a host")
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	d.cleanups = append(d.cleanups, listener.Close)
	t := &tap{server: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "5432"))}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go t.serve(ctx, client)
		}
	}()
	options := u.Query()
	if mode := options.Get("sslmode"); !slices.Contains([]string{"", "disable", "allow", "prefer"}, mode) {
		return nil, errors.New("statements cannot be counted through TLS: give -dsn sslmode=disable, or choose other -measures")
	}
	options.Set("sslmode", "disable")
	u.Host, u.RawQuery = listener.Addr().String(), options.Encode()
	d.dsn = u.String()
	return func(context.Context) (work, error) {
		return work{float64(t.statements.Load()), float64(t.reads.Load())}, nil
	}, nil
}

// A tap is a proxy that counts PostgreSQL's answers.
type tap struct {
	server            string
	statements, reads atomic.Int64
}

//nolint:errcheck,gosec // the client reports a broken connection
func (t *tap) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", t.server)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		io.Copy(server, client)
	}()
	t.count(bufio.NewReaderSize(io.TeeReader(server, client), 64<<10))
}

// count reads the server's messages until they end.
func (t *tap) count(r io.Reader) {
	var head [5]byte // the type, and a length that includes itself
	var body bytes.Buffer
	for {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return
		}
		body.Reset()
		if _, err := io.CopyN(&body, r, int64(binary.BigEndian.Uint32(head[1:]))-4); err != nil {
			return
		}
		switch head[0] {
		case 'C', 'I', 'E': // a statement is complete, was empty, or has failed
			t.statements.Add(1)
		case 'D': // a row
			t.reads.Add(int64(bytes.Count(body.Bytes(), []byte(`{"k":`))))
		}
	}
}
