package main

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
)

type leftOutbox struct {
	Prefix, Problem, Command string
	Waiting                  *int
}

func leftBehind(s *cmdtest.Shell, flags ...string) []leftOutbox {
	var report struct {
		Left []leftOutbox `json:"left_behind"`
	}
	s.JSON(&report, append([]string{"move"}, flags...)...)
	return report.Left
}

func TestMoveNamesWhatStaysBehind(t *testing.T) {
	t.Parallel()
	everyDatabase(t, func(t *testing.T, _ string, s *cmdtest.Shell, _ *sql.DB) {
		to := cmdtest.New(t)
		s.Env["OUTBOX_TO_DSN"] = to.Env["OUTBOX_DSN"]
		s.OK("", "migrate")
		s.OK("", "migrate", "--prefix", "billing", "--lanes", "2")
		s.OK(order, "enqueue", "--prefix", "billing")
		s.OK(`{"topic":"payments","type":"t","available_in":"72h","data":{}}`, "enqueue", "--prefix", "billing")
		const command = "move --prefix billing --done 72h"
		for _, line := range []string{"move --done 72h --dry-run", "move --done 72h --to-prefix sent --forward 1ms"} {
			s.Says(0, line, `"billing" stays behind (waiting messages: 2)`, command)
		}
		left := leftBehind(s, "--done", "72h", "--to-prefix", "sent")
		if len(left) != 1 || left[0].Prefix != "billing" || *left[0].Waiting != 2 || left[0].Command != "outbox "+command {
			t.Errorf("got %+v, want billing with 2 messages", left)
		}
		if out := s.Says(0, command); strings.Contains(out, "behind") {
			t.Errorf("a moved outbox is named: %s", out)
		}
		to.Says(0, "parked --prefix billing", "payments")
	})
}

func TestMoveSuggestsNoPassword(t *testing.T) {
	t.Chdir(t.TempDir())
	everyDatabase(t, func(t *testing.T, engine string, s *cmdtest.Shell, _ *sql.DB) {
		s.OK("", "migrate")
		s.OK("", "migrate", "--prefix", "billing")
		from := s.Env["OUTBOX_DSN"]
		if engine == "SQLite" {
			from += "?_pragma=key(hunter2)"
		} else if _, ok := dsns.Parse(from).User.Password(); !ok {
			t.Skip("the server's DSN has no password")
		}
		left := leftBehind(cmdtest.New(t), "--dry-run", "--from", from, "--to", "sqlite:new one.db")
		target, _ := filepath.Abs("new one.db")
		want := `outbox move --prefix billing --from "${FROM_DSN:?set it to the same DSN as before}" --to 'sqlite:` + target + "'"
		if len(left) != 1 || left[0].Command != want {
			t.Errorf("got %+v, want %s", left, want)
		}
	})
}

func TestMoveWithinADatabase(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	if left := leftBehind(s, "--to", "file:"+fileOf(s), "--to-prefix", "second"); len(left) > 0 {
		t.Errorf("the target stays behind: %+v", left)
	}
	s.OK("", "migrate", "--prefix", "billing")
	if left := leftBehind(s, "--prefix", "second", "--to", s.Env["OUTBOX_DSN"], "--to-prefix", "third"); len(left) > 0 {
		t.Errorf("a new prefix leaves %+v behind", left)
	}
}

func TestMoveNamesAnUnreadableOutbox(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	s.Env["OUTBOX_TO_DSN"] = cmdtest.New(t).Env["OUTBOX_DSN"]
	s.OK("", "migrate", "--prefix", "billing")
	execSQL(s, "DROP TABLE billing")
	s.Says(0, "move", `"billing" stays behind (waiting messages: unknown; `)
}
