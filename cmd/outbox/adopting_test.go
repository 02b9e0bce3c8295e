package main

import (
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// importSection returns an engine's section of docs/switch/adopting.md.
func importSection(t *testing.T, heading string) string {
	t.Helper()
	_, rest, found := strings.Cut(cmdtest.ReadFile(t, filepath.Join("..", "..", "docs", "switch", "adopting.md")), "\n### "+heading+"\n")
	if !found {
		t.Fatalf("docs/switch/adopting.md has no section %s", heading)
	}
	return regexp.MustCompile(`(?m)^##`).Split(rest, 2)[0]
}

// importQueries returns the query in that section, alone and behind its WITH clause.
func importQueries(t *testing.T, heading string) []string {
	t.Helper()
	var all []string
	for _, m := range regexp.MustCompile("(?s)\n```sql\n(.*?);?\n```").FindAllStringSubmatch(importSection(t, heading), -1) {
		all = append(all, m[1])
	}
	if len(all) != 2 {
		t.Fatalf("docs/switch/adopting.md has %d queries in the section %s, want 2", len(all), heading)
	}
	return []string{all[0], all[1] + "\n" + all[0]}
}

// linesOf returns a query's rows as lines.
func linesOf(t *testing.T, db *sql.DB, statement string) (lines []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), statement)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	for rows.Next() {
		var line string
		if err := rows.Scan(&line); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, line)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return lines
}

// In a shell without a locale, MySQL's client would replace the characters of a key.
func TestImportWithMySQLsClient(t *testing.T) {
	for _, server := range optin.Servers(t, "mariadb") {
		if _, err := exec.LookPath("mariadb"); err != nil {
			need.Missing(t, "dump-tools", "install MariaDB's client")
		}
		line := regexp.MustCompile(`mysql (--.*) shop <`).FindStringSubmatch(importSection(t, "MySQL and MariaDB"))
		u := serverURL(t, server)
		password, _ := u.User.Password()
		client := exec.CommandContext(t.Context(), "mariadb", append(strings.Fields(line[1]), "--protocol=tcp", "-h", u.Hostname(), "-P", u.Port(), "-u", u.User.Username())...)
		client.Env = []string{"LC_ALL=C", "MYSQL_PWD=" + password}
		const key = "Müller 日本 😀 \\"
		client.Stdin = strings.NewReader(fmt.Sprintf("SELECT JSON_OBJECT('topic', 't', 'type', 't', 'key', CONVERT(x'%x' USING utf8mb4));", key))
		exported, err := client.Output()
		if err != nil {
			t.Fatal(err)
		}
		s := cmdtest.Migrated(t)
		s.OK(string(exported), "enqueue")
		if got := s.Deliver(); len(got) != 1 || got[0].Subject != key {
			t.Errorf("published %+v, want the key %q", got, key)
		}
	}
}

// TestImport imports both layouts as docs/switch/adopting.md says, with an interruption and a
// relay in between.
func TestImport(t *testing.T) {
	everyDatabase(t, func(t *testing.T, engine string, s *cmdtest.Shell, db *sql.DB) {
		s.OK("", "migrate")
		const rows = 25
		queries := importQueries(t, engine)
		run := func(statement string) { t.Helper(); execSQL(s, statement) }
		run(`CREATE TABLE outboxevent (id CHAR(36) PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL, aggregateid VARCHAR(255) NOT NULL,
			type VARCHAR(255) NOT NULL, payload JSON NOT NULL, created_at INTEGER NOT NULL)`)
		if engine == "PostgreSQL" {
			run(`ALTER TABLE outboxevent ALTER id TYPE uuid USING id::uuid, ALTER payload TYPE jsonb`)
		}
		run(`CREATE TABLE messages (id INTEGER PRIMARY KEY, topic VARCHAR(255) NOT NULL, entity VARCHAR(255) NOT NULL,
			event VARCHAR(255) NOT NULL, body VARCHAR(2000) NOT NULL, status VARCHAR(255) NOT NULL)`)
		for i := range rows {
			// The ids sort differently from the rows, and the payload exceeds a line of base64.
			body := fmt.Sprintf(`{"n": %d, "text": "it''s é %s"}`, i, strings.Repeat("long ", 40))
			run(fmt.Sprintf(`INSERT INTO outboxevent VALUES ('%08x-0000-4000-8000-000000000000', 'orders', 'order-%d', 'order.changed', '%s', %d)`,
				(i*7)%rows, i%3, body, i))
			run(fmt.Sprintf(`INSERT INTO messages VALUES (%d, 'orders', 'order-%d', 'order.changed', '%s', 'pending')`, i+1, i%3, body))
		}
		run(`INSERT INTO messages VALUES (1000, 'orders', 'order-1', 'order.changed', '{}', 'sent')`)
		for n, statement := range queries {
			lines := func() []string { t.Helper(); return linesOf(t, db, statement) }
			all := lines()
			if len(all) != rows {
				t.Fatalf("query %d finds %d rows, want %d", n, len(all), rows)
			}
			// The first run fails after committing two transactions of five lines, which a relay
			// publishes. The second run imports the rest.
			s.Fails(cli.ExitFailed, strings.Join(all[:12], "\n")+"\n{", []string{"enqueue", "--tx-size", "5"}, "lines 1-10 are committed")
			got := s.Deliver()
			s.OK(strings.Join(lines(), "\n"), "enqueue", "--tx-size", "5")
			if left := lines(); len(left) > 0 {
				t.Errorf("after the import, query %d still finds %q, want no rows", n, left)
			}
			got = append(got, s.Deliver()...)
			if len(got) != rows {
				t.Errorf("query %d: %d messages were published, want %d", n, len(got), rows)
			}
			ids := map[string]bool{}
			byKey := map[string][]int{}
			for _, e := range got {
				var data struct {
					N    int
					Text string
				}
				if err := json.Unmarshal(e.Data, &data); err != nil {
					t.Fatal(err)
				}
				ids[e.ID] = true
				byKey[e.Subject] = append(byKey[e.Subject], data.N)
				if e.Topic != "orders" || e.Type != "order.changed" || !strings.HasPrefix(data.Text, "it's é long") {
					t.Errorf("published %+v, want the imported row's topic, type and text", e)
				}
				if want := fmt.Sprintf("%08x-0000-4000-8000-000000000000", (data.N*7)%rows); n == 0 && e.ID != want {
					t.Errorf("row %d has the id %s, want %s", data.N, e.ID, want)
				}
			}
			if len(ids) != rows || len(byKey) != 3 {
				t.Errorf("query %d: got %d distinct ids and %d keys, want %d and 3", n, len(ids), len(byKey), rows)
			}
			for key, numbers := range byKey {
				if !slices.IsSorted(numbers) {
					t.Errorf("query %d: key %s was published in the order %v, want ascending order", n, key, numbers)
				}
			}
		}
	})
}

// TestImportNumbers checks that 64-bit row numbers get distinct ids and that binary bodies
// survive.
func TestImportNumbers(t *testing.T) {
	byteLine := regexp.MustCompile("(?m)^A `\\w+` body: `(.*)`\\.$")
	everyDatabase(t, func(t *testing.T, engine string, s *cmdtest.Shell, db *sql.DB) {
		s.OK("", "migrate")
		statement := importQueries(t, engine)[1]
		column, body := map[string]string{"PostgreSQL": "BYTEA", "SQLite": "TEXT"}[engine], any([]byte{0, 255, '\\', 'x', '\n', 0xc3})
		switch engine {
		case "SQLite":
			body = `[1]`
		case "MySQL and MariaDB":
			column = "BLOB"
		}
		if engine != "SQLite" {
			line := byteLine.FindStringSubmatch(importSection(t, engine))
			if line == nil {
				t.Fatal("docs/switch/adopting.md has no line for importing a binary body")
			}
			statement = regexp.MustCompile(`(?m)^    'data_base64'.*$`).ReplaceAllLiteralString(statement, line[1])
		}
		if _, err := db.ExecContext(t.Context(), `CREATE TABLE messages (id BIGINT PRIMARY KEY, topic VARCHAR(255) NOT NULL, entity VARCHAR(255) NOT NULL,
			event VARCHAR(255) NOT NULL, body `+column+` NOT NULL, status VARCHAR(255) NOT NULL)`); err != nil {
			t.Fatal(err)
		}
		numbers := []int64{math.MinInt64, -1 << 48, -2, -1, 0, 1, 0xffffffff, 1 << 32, 1 << 48, 1<<48 + 1, 7185000000000000000, 7185000000000000004, math.MaxInt64}
		insert := "INSERT INTO messages VALUES (?, 'orders', 'one', 'order.changed', ?, 'pending')"
		if engine == "PostgreSQL" {
			insert = "INSERT INTO messages VALUES ($1, 'orders', 'one', 'order.changed', $2, 'pending')"
		}
		for _, n := range numbers {
			if _, err := db.ExecContext(t.Context(), insert, n, body); err != nil {
				t.Fatal(err)
			}
		}
		s.OK(strings.Join(linesOf(t, db, statement), "\n"), "enqueue")
		got := s.Deliver()
		ids := map[string]bool{}
		for _, e := range got {
			ids[e.ID] = true
			if engine == "SQLite" {
				if string(e.Data) != body {
					t.Errorf("the payload is %s, want %s", e.Data, body)
				}
			} else if e.DataBase64 == nil || *e.DataBase64 != base64.StdEncoding.EncodeToString(body.([]byte)) { //nolint:forcetypeassert // every other body is a []byte
				t.Errorf("published %+v, want the payload %q in base64", e, body)
			}
		}
		if len(got) != len(numbers) || len(ids) != len(numbers) {
			t.Errorf("%d rows became %d messages with %d distinct ids, want one message and one id per row", len(numbers), len(got), len(ids))
		}
	})
}
