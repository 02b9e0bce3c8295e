package sessions_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/fstest"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/sessions"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// machine is a fake /proc. It has a PostgreSQL backend (10), a shell (40), and two containers whose
// threads (21 and 31) both have the id 7 inside their container.
type machine struct {
	proc fstest.MapFS
	used map[string]int
}

func newMachine() machine {
	m := machine{fstest.MapFS{}, map[string]int{}}
	for pid, name := range map[string]string{"10": "postgres", "20": "mysqld", "30": "mariadbd", "40": "sh"} {
		m.proc[pid+"/comm"] = &fstest.MapFile{Data: []byte(name + "\n")}
	}
	for dir, ids := range map[string]string{"10/task/10": "10", "20/task/21": "21\t7", "30/task/31": "31\t7", "40/task/40": "40"} {
		m.proc[dir+"/status"] = &fstest.MapFile{Data: []byte("Name:\tx\nNSpid:\t" + ids + "\nNSpgid:\t1\n")}
		m.run(dir, 1000)
	}
	return m
}

func (m machine) run(dir string, ns int) {
	m.used[dir] += ns
	m.proc[dir+"/schedstat"] = &fstest.MapFile{Data: fmt.Appendf(nil, "%d 5 6\n", m.used[dir])}
}

// session returns a session that reports id and adds CPU time to the threads in dirs.
func (m machine) session(id int64, dirs ...string) sessions.Session {
	return func() (int64, error) {
		for _, dir := range dirs {
			m.run(dir, 1)
		}
		return id, nil
	}
}

func TestCPUCountsOnlyTheSessions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMachine()
		threads, err := sessions.Find(t.Context(), m.proc, []sessions.Session{m.session(10, "10/task/10"), m.session(7, "30/task/31")})
		if err != nil {
			t.Fatal(err)
		}
		before := threads.CPU()
		m.run("10/task/10", 1)
		m.run("30/task/31", 20)
		m.run("20/task/21", 300)
		if got := threads.CPU() - before; got != 21*time.Nanosecond {
			t.Errorf("the sessions used %v, want 21ns", got)
		}
		delete(m.proc, "10/task/10/schedstat")
		if got := threads.CPU() - before; got != 21*time.Nanosecond {
			t.Errorf("after one session has ended, the sessions used %v, want 21ns", got)
		}
	})
}

// The session's time shows only at its next query, and a stranger with the same id is busy for a while.
func TestFindOutwaitsABusyStranger(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMachine()
		asked := 0
		session := func() (int64, error) {
			if asked++; asked > 2 { // the first query only asks for the id
				m.run("30/task/31", 1)
			}
			if asked < 100 {
				m.run("20/task/21", 1)
			}
			return 7, nil
		}
		threads, err := sessions.Find(t.Context(), m.proc, []sessions.Session{session})
		if err != nil {
			t.Fatal(err)
		}
		if got, want := threads.CPU(), time.Duration(m.used["30/task/31"]); got != want {
			t.Errorf("the session used %v, want %v", got, want)
		}
	})
}

func TestFindDoesNotGuess(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMachine()
		next := int64(9)
		for name, all := range map[string][]sessions.Session{
			"an unknown id":      {m.session(99)},
			"another machine":    {m.session(10)},
			"another program":    {m.session(40, "40/task/40")},
			"two busy threads":   {m.session(7, "20/task/21", "30/task/31")},
			"a shared thread":    {m.session(10, "10/task/10"), m.session(10, "10/task/10")},
			"a changing thread":  {func() (int64, error) { next++; return m.session(next, "10/task/10")() }},
			"a refused question": {func() (int64, error) { return 0, errors.New("denied") }},
		} {
			if _, err := sessions.Find(t.Context(), m.proc, all); !errors.Is(err, sessions.ErrHidden) {
				t.Errorf("%s: Find = %v, want ErrHidden", name, err)
			}
		}
	})
}
