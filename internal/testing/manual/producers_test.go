package manual_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

// statements returns the statements in a section of other-languages.md that are meant for an engine. The text before the first
// heading is the section "".
func statements(t *testing.T, heading string, d dialect.Dialect) []string {
	t.Helper()
	text, _, _ := strings.Cut(document(t, "produce/other-languages.md"), "\n## ")
	if heading != "" {
		text = section(t, document(t, "produce/other-languages.md"), heading)
	}
	verb := regexp.MustCompile(map[string]string{"postgres": "^SELECT ", "mysql": "^CALL ", "sqlite": "^(INSERT|DELETE) "}[d.Name()])
	return slices.DeleteFunc(blocks(text, "sql"), func(s string) bool { return !verb.MatchString(s) })
}

func execute(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	if _, err := db.ExecContext(t.Context(), statement); err != nil {
		t.Fatalf("%v\n%s", err, statement)
	}
}

// published drains the outbox and describes its messages.
func published(t *testing.T, o *outbox.Outbox) (list []string) {
	t.Helper()
	var broker outboxtest.Publisher
	if err := outboxtest.Drain(t.Context(), o, &broker); err != nil {
		t.Fatal(err)
	}
	for _, m := range broker.Messages() {
		list = append(list, fmt.Sprintf("%s %s %s %s %s %v", m.Topic, m.Key, m.Type, m.ContentType, m.Payload, m.Headers))
	}
	return list
}

const orderPlaced = `orders order-42 order.placed application/json {"order": 42} map[]`

func openSQLite(t *testing.T) *sql.DB {
	t.Helper()
	db, err := sqlite.Open(filepath.Join(t.TempDir(), "docs.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// everywhere runs test in a fresh database of each engine.
func everywhere(t *testing.T, test func(t *testing.T, db *sql.DB, d dialect.Dialect)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) { test(t, openSQLite(t), sqlite.New()) })
	t.Run("postgres", func(t *testing.T) {
		for _, server := range optin.Servers(t, "postgres") {
			t.Run(server.Version, func(t *testing.T) {
				owner, err := postgres.Open(server.DSN)
				if err != nil {
					t.Fatal(err)
				}
				defer owner.Close()
				schema := "docs_" + strings.ToLower(rand.Text()[:10])
				if _, err := owner.ExecContext(t.Context(), "CREATE SCHEMA "+schema); err != nil {
					t.Fatal(err)
				}
				defer func() {
					if _, err := owner.ExecContext(context.Background(), "DROP SCHEMA "+schema+" CASCADE"); err != nil {
						t.Error(err)
					}
				}()
				u, err := url.Parse(server.DSN)
				if err != nil {
					t.Fatal(err)
				}
				q := u.Query()
				q.Set("search_path", schema)
				u.RawQuery = q.Encode()
				db, err := postgres.Open(u.String())
				if err != nil {
					t.Fatal(err)
				}
				defer db.Close()
				test(t, db, postgres.New())
			})
		}
	})
	for _, engine := range []string{"mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			for _, server := range optin.Servers(t, engine) {
				t.Run(server.Version, func(t *testing.T) {
					owner, err := mysql.Open(server.DSN)
					if err != nil {
						t.Fatal(err)
					}
					defer owner.Close()
					name := "docs_" + strings.ToLower(rand.Text()[:10])
					if _, err := owner.ExecContext(t.Context(), "CREATE DATABASE "+name); err != nil {
						t.Fatal(err)
					}
					defer func() {
						if _, err := owner.ExecContext(context.Background(), "DROP DATABASE "+name); err != nil {
							t.Error(err)
						}
					}()
					u, err := url.Parse(server.DSN)
					if err != nil {
						t.Fatal(err)
					}
					u.Path = "/" + name
					db, err := mysql.Open(u.String())
					if err != nil {
						t.Fatal(err)
					}
					defer db.Close()
					test(t, db, mysql.New())
				})
			}
		})
	}
}

func migrated(t *testing.T, db *sql.DB, d dialect.Dialect, cfg outbox.Config) *outbox.Outbox {
	t.Helper()
	o, err := outbox.New(db, d, cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestCalls(t *testing.T) {
	inDocs(t)
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		if d.Name() == "sqlite" {
			return // it has no routines
		}
		o, began := migrated(t, db, d, outbox.Config{}), time.Now()
		execute(t, db, statements(t, "", d)[0])
		execute(t, db, statements(t, "Arguments", d)[0])
		later, err := o.Parked(t.Context(), outbox.Filter{}, 0, 10)
		if err != nil || len(later) != 1 || later[0].DueIn.V > 15*time.Minute || later[0].DueIn.V < 15*time.Minute-time.Since(began)-time.Second {
			t.Fatalf("parked messages: got %+v, %v, want one that is due in 15m", later, err)
		}
		got := published(t, o)
		if _, err := o.Requeue(t.Context(), outbox.Filter{States: []string{outbox.Scheduled}}, 0); err != nil {
			t.Fatal(err)
		}
		got = append(got, published(t, o)...)
		if want := []string{orderPlaced, `orders order-42 payment.due application/json {"order": 42} map[tenant:blå]`}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestCancelInSQL(t *testing.T) {
	inDocs(t)
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		o := migrated(t, db, d, outbox.Config{})
		for _, id := range []uuid.UUID{uuid.MustParse("0197c3a0-5b1e-7c3d-9a52-3f4b8d0e6a01"), {15: 1}} {
			err := o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := o.Enqueue(ctx, tx, outbox.Message{ID: id, Topic: "orders", Type: "payment.due", Delay: time.Hour})
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		execute(t, db, statements(t, "Cancel", d)[0])
		if left, err := o.Parked(t.Context(), outbox.Filter{}, 0, 10); err != nil || len(left) != 1 || left[0].ID != [16]byte{15: 1} {
			t.Errorf("parked messages: got %+v, %v, want only the other one", left, err)
		}
	})
}

func TestDeadlineInSQL(t *testing.T) {
	inDocs(t)
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		if d.Name() == "sqlite" {
			return // it has no routines
		}
		o := migrated(t, db, d, outbox.Config{})
		execute(t, db, statements(t, "Expiry (TTL)", d)[0])
		var headers string
		var created time.Time
		for lane := range o.Tables().Lanes {
			rows, err := o.Store().Ready(t.Context(), db, lane, 0, dialect.Limit{Rows: 1})
			if err != nil {
				t.Fatal(err)
			} else if len(rows) > 0 {
				headers, created = rows[0].Headers, rows[0].CreatedAt
			}
		}
		var got struct{ ExpiryTime time.Time }
		if err := json.Unmarshal([]byte(headers), &got); err != nil || got.ExpiryTime.Sub(created).Round(10*time.Minute) != 10*time.Minute {
			t.Errorf("a message from %v has the headers %s (%v), want a deadline ten minutes later", created, headers, err)
		}
	})
}

func TestInboxInSQL(t *testing.T) {
	inDocs(t)
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		o := migrated(t, db, d, outbox.Config{})
		for range 2 {
			execute(t, db, statements(t, "The inbox", d)[0])
		}
		if recorded, err := o.Store().Recorded(t.Context(), db, "billing", "0197c3a0-5b1e-7c3d-9a52-3f4b8d0e6a01"); !recorded || err != nil {
			t.Errorf("Recorded = %t, %v, want true", recorded, err)
		}
	})
}

// TestRevisionsOnSQLite alternates the statement with Enqueue on one key.
func TestRevisionsOnSQLite(t *testing.T) {
	inDocs(t)
	db := openSQLite(t)
	o := migrated(t, db, sqlite.New(), outbox.Config{Revisions: true})
	for want := int64(1); want < 6; want += 2 {
		var got int64
		if err := db.QueryRowContext(t.Context(), statements(t, "SQLite", o.Dialect())[0]).Scan(&got); err != nil || got != want {
			t.Fatalf("the statement returned %d, %v, want %d", got, err, want)
		}
		err := o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := o.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: "order-42", Type: "order.sent", Revision: want + 1})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestPlainInsert(t *testing.T) {
	inDocs(t)
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		if d.Name() != "postgres" {
			return
		}
		o := migrated(t, db, d, outbox.Config{})
		execute(t, db, blocks(section(t, document(t, "produce/other-languages.md"), "Plain INSERT"), "sql")[0])
		if got := published(t, o); !slices.Equal(got, []string{orderPlaced}) {
			t.Errorf("got %q, want %q", got, orderPlaced)
		}
	})
}

func TestPlainInsertIsStrict(t *testing.T) {
	inDocs(t)
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		if d.Name() != "mysql" {
			return
		}
		o := migrated(t, db, d, outbox.Config{})
		insert := blocks(section(t, document(t, "produce/other-languages.md"), "Plain INSERT"), "sql")[1]
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.ExecContext(t.Context(), "SET SESSION sql_mode = ''"); err != nil {
			t.Fatal(err)
		}
		_, err = conn.ExecContext(t.Context(), strings.Replace(insert, "orders", strings.Repeat("x", 256), 1))
		if err == nil || !strings.Contains(err.Error(), "too long") {
			t.Fatalf("a long topic gave %v, want a refusal", err)
		}
		execute(t, db, insert)
		if got := published(t, o); !slices.Equal(got, []string{orderPlaced}) {
			t.Errorf("got %q, want %q", got, orderPlaced)
		}
	})
}

// rows returns the rows of the table that begins with a heading.
func rows(t *testing.T, text, heading string) [][]string {
	t.Helper()
	_, rest, found := strings.Cut(text, "\n| "+heading)
	if !found {
		t.Fatalf("there is no table of %s", heading)
	}
	rest, _, _ = strings.Cut(rest, "\n\n")
	var all [][]string
	for _, line := range strings.Split(strings.TrimSpace(rest), "\n")[2:] {
		var cells []string
		for cell := range strings.SplitSeq(strings.Trim(line, "|"), "|") {
			cells = append(cells, strings.Trim(cell, " `"))
		}
		all = append(all, cells)
	}
	return all
}

// vectors returns the documented keys with their hashes and lanes.
func vectors(t *testing.T) map[string][3]string {
	t.Helper()
	keys := map[string][3]string{}
	for _, row := range rows(t, document(t, "produce/other-languages.md"), "key | UTF-8") {
		key, err := hex.DecodeString(row[1])
		if err != nil {
			t.Fatal(err)
		}
		keys[string(key)] = [3]string{row[2], row[3], row[4]}
	}
	return keys
}

func TestVectors(t *testing.T) {
	inDocs(t)
	keys := vectors(t)
	if len(keys) != 9 {
		t.Errorf("producers.md lists %d keys, want 9", len(keys))
	}
	for key, want := range keys {
		hash := dialect.KeyHash(key)
		got := [3]string{fmt.Sprint(hash), fmt.Sprint(dialect.LaneOfKey(hash, 8)), fmt.Sprint(dialect.LaneOfKey(hash, 12))}
		if got != want {
			t.Errorf("%q: got %v, the document says %v", key, got, want)
		}
	}
	ids := rows(t, document(t, "produce/other-languages.md"), "id of a message")
	if len(ids) != 3 {
		t.Errorf("producers.md lists %d ids, want 3", len(ids))
	}
	for _, row := range ids {
		id := uuid.MustParse(row[0])
		if got := []string{fmt.Sprint(dialect.LaneOfID(id, 8)), fmt.Sprint(dialect.LaneOfID(id, 12))}; !slices.Equal(got, row[1:]) {
			t.Errorf("%s: got %v, the document says %v", id, got, row[1:])
		}
	}
}
