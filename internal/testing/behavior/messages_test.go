//go:build unix

package behavior

import (
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The ids of the messages that command lines work on differ only in their last two digits.
const (
	idPrefix = "0198c0de-0000-7000-8000-0000000000"
	deadID   = idPrefix + "11"
)

var idPattern = regexp.MustCompile(idPrefix + `(\d\d)`)

// fill gives each of three topics a published, a dead, a held and a scheduled message. Their names are those of the manual.
// None is ready, because a ready message would become late.
func fill(t *testing.T, command string, producer, relay call) {
	t.Helper()
	for i, names := range []string{
		`"topic":"orders","type":"order.placed","key":"order-42"`,
		`"topic":"payments","type":"payment.taken","key":"alice"`,
		`"topic":"codes","type":"code.sent","key":"bob"`,
	} {
		for n, content := range []string{`"data":0`, `"data":"poison"`, `"data":2`, `"data":3,"available_in":"24h"`} {
			producer.stdin += fmt.Sprintf(`{"id":"%s%d%d",%s,%s}`+"\n", idPrefix, i+1, n, names, content)
		}
	}
	producer.ok(t, command, "enqueue")

	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "poison") {
			http.Error(w, "unknown currency, unknown customer", http.StatusBadRequest)
		}
	}))
	defer endpoint.Close()
	relay.ok(t, command, "relay", "--until-empty", "--lease", "1h", "--publish-timeout", "1h", "--publish", endpoint.URL+"#allow=127.0.0.1")
}

// outcome describes what a script can rely on: the exit code, and the messages that the output names. Wording may change.
func (r result) outcome() string {
	var ids []string
	for _, match := range idPattern.FindAllStringSubmatch(r.stdout, -1) {
		ids = append(ids, match[1])
	}
	slices.Sort(ids)
	return fmt.Sprintf("exits with %d, prints %v", r.code, slices.Compact(ids))
}

// census counts an outbox's messages by what will become of them.
func census(t *testing.T, db *sql.DB, prefix string) string {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), fmt.Sprintf(`SELECT 'waiting' FROM %[1]s
		UNION ALL SELECT CASE WHEN state IN ('retry', 'held') THEN 'waiting' ELSE state END FROM %[1]s_parked
		UNION ALL SELECT outcome FROM %[1]s_done`, prefix))
	must(t, err)
	defer rows.Close()
	counts := make(map[string]int)
	for rows.Next() {
		var state string
		must(t, rows.Scan(&state))
		counts[state]++
	}
	must(t, rows.Err())
	return strings.TrimPrefix(fmt.Sprint(counts), "map")
}
