// Package sessions measures the CPU time of a database server's sessions. It needs Linux and a
// server on this machine, which may be in a container.
package sessions

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ErrHidden means that a session's thread cannot be identified.
var ErrHidden = errors.New("the server's threads cannot be identified: that needs Linux, a server on this machine, and a thread for each connection")

// A Session asks the server for the id of the thread or process that serves one connection.
type Session func() (id int64, err error)

// Threads are the threads that serve some sessions.
type Threads struct {
	proc fs.FS
	used map[string]time.Duration // CPU time, by the thread's directory in /proc
}

// Find looks for the sessions' threads in proc, which is /proc. Nothing else may use the
// sessions meanwhile.
func Find(ctx context.Context, proc fs.FS, all []Session) (*Threads, error) {
	t := &Threads{proc, make(map[string]time.Duration)}
	known := servers(proc)
	for _, s := range all {
		id, err := s()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrHidden, err)
		}
		dir, err := t.identify(ctx, s, id, known[id])
		if err != nil {
			return nil, err
		}
		t.used[dir] = 0
	}
	if len(t.used) < len(all) { // some sessions share a thread
		return nil, ErrHidden
	}
	return t, nil
}

// identify returns the only candidate thread that uses CPU time whenever the session runs a query.
// The id alone proves nothing, because other containers and machines use the same ids.
func (t *Threads) identify(ctx context.Context, s Session, id int64, candidates []string) (string, error) {
	const least, most, patience = 2, 500, time.Second
	for asked := 0; len(candidates) > 0 && asked < most; asked++ {
		if len(candidates) == 1 && asked >= least {
			return candidates[0], nil
		}
		before := make(map[string]time.Duration)
		for _, dir := range candidates {
			before[dir] = t.read(dir)
		}
		// The kernel accounts a thread's time when the thread stops running, which can be after it has replied.
		// It stops between two queries, so a busy stranger cannot be the only candidate that has run.
		for range 2 {
			time.Sleep(time.Millisecond)
			if again, err := s(); err != nil || again != id {
				return "", errors.Join(ErrHidden, err)
			}
		}
		var ran []string
		for began := time.Now(); len(ran) == 0 && time.Since(began) < patience; {
			if ctx.Err() != nil {
				return "", context.Cause(ctx)
			}
			time.Sleep(time.Millisecond)
			ran = slices.DeleteFunc(slices.Clone(candidates), func(dir string) bool { return t.read(dir) <= before[dir] })
		}
		candidates = ran
	}
	return "", ErrHidden
}

// CPU returns the time that the threads have run so far. A thread that has ended counts with its last known time.
func (t *Threads) CPU() (sum time.Duration) {
	for dir, last := range t.used {
		t.used[dir] = max(last, t.read(dir))
		sum += t.used[dir]
	}
	return sum
}

// read returns a thread's CPU time, or 0 if it is unknown.
func (t *Threads) read(dir string) time.Duration {
	text, _ := fs.ReadFile(t.proc, dir+"/schedstat")
	first, _, _ := strings.Cut(string(text), " ")
	ns, _ := strconv.ParseInt(first, 10, 64)
	return time.Duration(ns)
}

// servers returns the directories of all database servers' threads, by the id that each has in
// its own container.
func servers(proc fs.FS) map[int64][]string {
	found := make(map[int64][]string)
	names, _ := fs.Glob(proc, "[0-9]*/comm") // the pattern is valid
	for _, name := range names {
		program, _ := fs.ReadFile(proc, name) // the process may have ended
		if !slices.Contains([]string{"postgres", "postmaster", "mysqld", "mariadbd"}, strings.TrimSpace(string(program))) {
			continue
		}
		threads, _ := fs.Glob(proc, path.Dir(name)+"/task/*/status")
		for _, thread := range threads {
			status, _ := fs.ReadFile(proc, thread)
			_, ids, _ := strings.Cut(string(status), "\nNSpid:")
			ids, _, _ = strings.Cut(ids, "\n")
			if id, err := strconv.ParseInt(ids[strings.LastIndexByte(ids, '\t')+1:], 10, 64); err == nil {
				found[id] = append(found[id], path.Dir(thread))
			}
		}
	}
	return found
}
