package main

import (
	"database/sql"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// TestRoutinesAreReported checks what migrate and move say about the routines.
func TestRoutinesAreReported(t *testing.T) {
	everyDatabase(t, func(t *testing.T, engine string, s *cmdtest.Shell, db *sql.DB) {
		if engine == "SQLite" {
			if out := s.OK("", "migrate"); strings.Contains(out, "routine") {
				t.Errorf("migrate mentions routines on an engine without any:\n%s", out)
			}
			return
		}
		s.Says(cli.ExitOK, "migrate", "created the routines outbox_cancel, outbox_enqueue, outbox_enqueue_bytes, outbox_inbox_record")
		s.Says(cli.ExitOK, "migrate", "up to date already")

		// A user's own routine takes a name on the target.
		s.Env["OUTBOX_TO_DSN"] = s.Env["OUTBOX_DSN"]
		drop := "DROP PROCEDURE outbox_inbox_record"
		if engine == "PostgreSQL" {
			drop = "DROP FUNCTION outbox_inbox_record"
			execSQL(s, "CREATE PROCEDURE next_enqueue() LANGUAGE sql AS ''")
		} else {
			execSQL(s, "CREATE PROCEDURE next_enqueue() DO 1")
		}
		execSQL(s, drop)
		s.Says(cli.ExitOK, "migrate --json", `"routines"`, "outbox_inbox_record")
		s.Says(cli.ExitOK, "move --to-prefix next", "warning: on the target, the routines", "a routine of yours")
		s.Says(cli.ExitOK, "migrate --prefix next", "warning: the routines", "next_enqueue")
		s.Env["OUTBOX_PREFIX"], s.Env["OUTBOX_TO_DSN"] = "next", "sqlite:"+filepath.Join(t.TempDir(), "last.db")
		s.Says(cli.ExitOK, "move", "sqlite has no routines")
	})
}

func TestRoutinesAreReplaced(t *testing.T) {
	everyDatabase(t, func(t *testing.T, engine string, s *cmdtest.Shell, _ *sql.DB) {
		if engine != "MySQL and MariaDB" {
			return
		}
		s.OK("", "migrate")
		execSQL(s, "ALTER PROCEDURE outbox_cancel COMMENT 'outbox routine, version 1'")
		if out := s.Says(cli.ExitOK, "migrate", "replaced the routines outbox_cancel"); strings.Contains(out, "created") || strings.Contains(out, "--grants") {
			t.Errorf("migrate only replaced a routine, which keeps its grants, but says:\n%s", out)
		}

		// A dump without routines keeps the triggers that call them.
		execSQL(s, "CREATE TABLE orders (id int)", "DROP PROCEDURE outbox_enqueue",
			"CREATE TRIGGER placed AFTER INSERT ON orders FOR EACH ROW CALL outbox_enqueue('t', NEW.id, 't', '', NULL, @id)")
		s.Says(cli.ExitOK, "status", "`placed` calls the routine")
		s.Says(cli.ExitFinding, "health", "unhealthy", "`placed` calls the routine", "outbox migrate")
		s.Says(cli.ExitOK, "migrate", "created the routines outbox_enqueue", "--grants")
		s.OK("", "health")
	})
}

func TestSchemaRoutines(t *testing.T) {
	s := cmdtest.With(t, nil)
	for _, c := range []struct{ tool, has, lacks string }{
		{"", "END //\n", "+goose"},
		{"atlas", "DELIMITER //\n", "+goose"},
		{"goose", "END;\n-- +goose StatementEnd\n", "DELIMITER"},
		{"golang-migrate", "END;\n\nCREATE PROCEDURE `mail_inbox_record`", "DELIMITER"},
		{"flyway", "DELIMITER //\n", "+goose"},
		{"liquibase", "END\n/\n", "DELIMITER"},
	} {
		out := s.OK("", "schema", "--engine", "mysql", "--prefix", "mail", "--routines", "--tool", c.tool)
		if !strings.Contains(out, c.has) || strings.Contains(out, c.lacks) {
			t.Errorf("the script for %q should contain %q and not %q:\n%s", c.tool, c.has, c.lacks, out)
		}
	}
	if out := s.OK("", "schema", "--engine", "mysql"); strings.Contains(out, "PROCEDURE") {
		t.Error("the tables' script has the routines, which need another privilege")
	}
	s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "sqlite", "--routines"}, "sqlite has no routines")
	s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "mysql", "--routines", "--tool", "gose"}, "use goose, ")
	s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "mysql", "--routines", "--grants"}, "leave out --grants")
}

func TestSchemaForTools(t *testing.T) {
	s := cmdtest.With(t, nil)
	for tool, want := range map[string]string{
		"flyway":    "-- version 4: ",
		"goose":     "-- +goose Up\n\n-- version 4: ",
		"liquibase": "-- liquibase formatted sql\n\n-- changeset outbox:version-4\n-- version 4: ",
	} {
		if out := s.OK("", "schema", "--engine", "mysql", "--from", "3", "--tool", tool); !strings.HasPrefix(out, want) {
			t.Errorf("the script for %s should begin with %q:\n%s", tool, want, out)
		}
	}
	s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "mysql", "--tool", "gose"}, "use goose, ")
	for _, flag := range []string{"--grants", "--json"} {
		s.Fails(cli.ExitUsage, "", []string{"schema", "--engine", "mysql", "--tool", "goose", flag}, "leave out --grants and --json")
	}
}

// TestSchemaAvoidsWhatSqlcRefuses guards against the known causes. The tests in test/clients run sqlc itself.
func TestSchemaAvoidsWhatSqlcRefuses(t *testing.T) {
	s := cmdtest.With(t, nil)
	for engine, refused := range map[string]string{
		"mysql":    `(?m)DEFAULT \(UTC_TIMESTAMP|^--\S|^DELIMITER|^CREATE PROCEDURE`,
		"postgres": `(?m)^/$`,
	} {
		for _, tool := range []string{"", "goose", "golang-migrate", "atlas", "flyway", "liquibase"} {
			for _, form := range []string{"--partition-done=day", "--routines"} {
				read, _, _ := strings.Cut(s.OK("", "schema", "--engine", engine, "--tool", tool, form), "\n-- +migrate Down\n")
				if found := regexp.MustCompile(refused).FindString(read); found != "" {
					t.Errorf("%s, tool %q, %s: sqlc cannot read %q", engine, tool, form, found)
				}
			}
		}
	}
}

func TestSchemaWarnsOfAtlasDiff(t *testing.T) {
	s := cmdtest.With(t, nil)
	plain := s.Run(nil, "schema", "--engine", "postgres")
	atlas := s.Run(nil, "schema", "--engine", "postgres", "--tool", "atlas")
	if atlas.Code != 0 || atlas.Out != plain.Out {
		t.Errorf("the script for Atlas differs from the plain one: %v", atlas)
	}
	if !strings.Contains(atlas.Err, "migrate diff") || plain.Err != "" {
		t.Errorf("got the warning %q with Atlas and %q without, want only one about migrate diff", atlas.Err, plain.Err)
	}
}
