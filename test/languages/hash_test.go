//go:build unix

package languages

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/sqlite"
)

// A number of lanes that is no power of two shows a mistake with the sign.
var laneCounts = []int{1, 4, 7, 8, 12}

// documentedKeys returns the keys in the manual's table of test values.
func documentedKeys(t *testing.T) (keys []string) {
	row := regexp.MustCompile("(?m)^\\|[^|]+\\| (?:`([0-9a-f]+)` )?\\| -?[0-9]{15,} \\|")
	for _, m := range row.FindAllStringSubmatch(cmdtest.ReadFile(t, "../../docs/produce/other-languages.md"), -1) {
		key, err := hex.DecodeString(m[1])
		check(t, err)
		keys = append(keys, string(key))
	}
	if len(keys) < 3 {
		t.Fatalf("docs/produce/other-languages.md has the test keys %q, want a table with each key's bytes in hex and its hash", keys)
	}
	return keys
}

func TestHashInNode(t *testing.T) {
	level.Long(t, "starts Node.js")
	t.Parallel()
	node.require(t)
	const program = `
		import { hashAndLane } from "./key_hash.js";
		const [lanes, ...keys] = process.argv.slice(1);
		for (const key of keys) {
			const { keyHash, lane } = hashAndLane(key, Number(lanes));
			console.log("%s %s", String(keyHash), lane);
		}`
	term, keys := node.terminal(t), documentedKeys(t)
	for _, lanes := range laneCounts {
		var want []string
		for _, key := range keys {
			want = append(want, fmt.Sprint(dialect.KeyHash(key), dialect.LaneOfKey(dialect.KeyHash(key), lanes)))
		}
		got := term.ok("node --input-type=module -e", append([]string{program, strconv.Itoa(lanes)}, keys...)...)
		if got != strings.Join(want, "\n") {
			t.Errorf("with %d lanes, the keys %q have the hashes and lanes\n%s\nwant %q", lanes, keys, got, want)
		}
	}
}

func TestSQLiteFromPython(t *testing.T) {
	level.Long(t, "starts Python")
	t.Parallel()
	term, keys := python.terminal(t), documentedKeys(t)
	for _, lanes := range laneCounts {
		t.Run(fmt.Sprint(lanes, " lanes"), func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "shop.db")
			shell := cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:" + file})
			shell.OK("", "migrate", "--lanes", strconv.Itoa(lanes))
			// Go writes before and after Python, for the same keys.
			shell.EnqueueKeys("orders", 1, keys...)
			version, err := term.run("python3", append([]string{testdata(t, "sqlite.py"), file, document}, keys...)...)
			check(t, err)
			t.Log("Python has SQLite", version)
			shell.EnqueueKeys("orders", 1, keys...)
			expectPlaces(t, file, lanes)

			got := map[string]string{}
			for _, e := range shell.Deliver() {
				key := "key " + e.Subject
				if e.Subject == "" && !e.EmptyKey {
					key = "no key"
				}
				if e.Type == "order.changed" {
					got[key] += "go;"
				} else {
					got[key] += payload(t, e) + ";"
				}
			}
			want := map[string]string{"no key": document + ";"}
			for _, key := range keys {
				want["key "+key] = "go;" + document + ";" + binary + ";go;"
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("the relay published %q, want %q", got, want)
			}
		})
	}
}

// expectPlaces checks the hash, lane and times of each waiting message.
func expectPlaces(t *testing.T, file string, lanes int) {
	db, err := sqlite.Open(file)
	check(t, err)
	defer db.Close()
	// Go wrote the first and the last message, by a clock that counts milliseconds.
	rows, err := db.QueryContext(t.Context(), `SELECT id, key, coalesce(key_hash, 0), lane, ready_at = created_at AND created_at
		BETWEEN first_value(created_at) OVER (ORDER BY seq) - 1000 AND first_value(created_at) OVER (ORDER BY seq DESC) + 1000 FROM outbox`)
	check(t, err)
	defer rows.Close()
	for rows.Next() {
		var (
			id     uuid.UUID
			key    *string
			hash   int64
			lane   int
			timely bool
		)
		check(t, rows.Scan(&id, &key, &hash, &lane, &timely))
		wantHash, wantLane := int64(0), dialect.LaneOfID(id, lanes)
		if key != nil {
			wantHash = dialect.KeyHash(*key)
			wantLane = dialect.LaneOfKey(wantHash, lanes)
		}
		if hash != wantHash || lane != wantLane || !timely {
			t.Errorf("message %s has hash %d, lane %d and correct times: %v; want %d, %d and true", id, hash, lane, timely, wantHash, wantLane)
		}
	}
	check(t, rows.Err())
}
