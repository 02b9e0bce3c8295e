package oracle_test

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

// usual has names that need no quotes, and odd has names that need them.
var (
	usual = dialect.Tables{Prefix: "outbox", Lanes: 16}
	odd   = dialect.Tables{Schema: `Odd x`, Prefix: "order", Lanes: storetest.GoldenLanes}
)

// TestStatements compares every statement with the golden file, using names that need quoting.
func TestStatements(t *testing.T) {
	storetest.Golden(t, "statements.sql", oracle.Rendered(bound(t, odd)))
	storetest.Golden(t, "upkeep.sql", oracle.RenderedUpkeep(bound(t, odd)))
	storetest.Golden(t, "watch.sql", oracle.RenderedWatch(dialect.Tables{Schema: "shop", Prefix: "outbox", Lanes: storetest.GoldenLanes}))
}

func bound(tb testing.TB, tables dialect.Tables) dialect.Store {
	tb.Helper()
	return storetest.Bound(tb, oracle.New(), tables)
}

// everyStatement returns all statements that the store sends.
func everyStatement(store dialect.Store) []oracle.Text {
	list := oracle.Statements(store)
	for _, step := range store.Steps() {
		for _, text := range oracle.StatementsOf(store, step.Version) {
			list = append(list, oracle.Text{Name: "step " + strconv.Itoa(step.Version), Text: text})
		}
	}
	return list
}

var (
	quotes  = regexp.MustCompile(`'[^']*'`)
	names   = regexp.MustCompile(`"[^"]*"`)
	hints   = regexp.MustCompile(`/\*\+[^*]*\*/`)
	bind    = regexp.MustCompile(`:(\d+)`)
	lists   = regexp.MustCompile(`IN \(([^()]*|(?:\([^()]*\)(?:, )?)*)\)`)
	bare    = regexp.MustCompile(`(^|[^(])SYSTIMESTAMP|\(SYSTIMESTAMP`)
	clocks  = regexp.MustCompile(`\b(SYSDATE|CURRENT_TIMESTAMP|LOCALTIMESTAMP|CURRENT_DATE)\b`)
	atLock  = regexp.MustCompile(`\b(ROWNUM|FETCH|DISTINCT|GROUP|ORDER|UNION|JOIN)\b|\(\s*SELECT`)
	newer   = regexp.MustCompile(`\b(FETCH FIRST|LIMIT|BOOLEAN|TRUE|FALSE|IF NOT EXISTS)\b`)
	returns = regexp.MustCompile(`\b(RETURNING|RETURN)\b`)
	asAlias = regexp.MustCompile(`(FROM|JOIN) "[^"]*" AS `)
	isEmpty = regexp.MustCompile(`(=|<>) ''`)
)

// TestRules checks the text of each statement, without a server. statements.go gives the reasons for
// the rules.
func TestRules(t *testing.T) {
	for name, tables := range map[string]dialect.Tables{"usual": usual, "odd": odd} {
		store := bound(t, tables)
		for _, st := range everyStatement(store) {
			refuse := func(rule string, broken bool) {
				t.Helper()
				if broken {
					t.Errorf("%s names: %s has %s:\n%.2000s", name, st.Name, rule, st.Text)
				}
			}
			text := st.Text
			refuse("a comparison with empty text, which is NULL", isEmpty.MatchString(text))
			if tables == usual {
				for _, quoted := range names.FindAllString(text, -1) {
					refuse("a quoted name in lower case", quoted != strings.ToUpper(quoted))
				}
			}
			text = quotes.ReplaceAllString(names.ReplaceAllString(hints.ReplaceAllString(text, ""), `"x"`), "''")
			refuse("a comment", strings.Contains(text, "--") || strings.Contains(text, "/*"))
			refuse("a ; at the end, or within", strings.Contains(text, ";"))
			refuse("a bind without number", strings.Contains(text, "?"))
			refuse("a placeholder left", strings.ContainsAny(text, "{}"))
			refuse("white space around it", text != strings.TrimSpace(text))
			refuse("AS before an alias of a table", asAlias.MatchString(names.ReplaceAllString(text, `"x"`)))
			refuse("a clause of version 23, or one that the grammar does not know", newer.MatchString(text))
			refuse("RETURNING", returns.MatchString(text))
			refuse("a clock of the session's time zone", clocks.MatchString(text))
			refuse("SYSTIMESTAMP with a time zone", bare.MatchString(strings.ReplaceAll(text, "SYS_EXTRACT_UTC(SYSTIMESTAMP)", "NOW")))
			for i, b := range bind.FindAllStringSubmatch(text, -1) {
				refuse("binds that are not numbered in order", b[1] != strconv.Itoa(i+1))
			}
			locks := strings.Contains(text, "FOR UPDATE")
			refuse("FOR UPDATE in a query that is not simple", locks && atLock.MatchString(text))
			refuse("SKIP LOCKED outside claim, surface and purge", strings.Contains(text, "SKIP LOCKED") &&
				!slices.Contains([]string{"claim", "lockScheduled", "lockPurge", "lockPurgeInbox", "lockExpired", "oldReports"}, st.Name))
			refuse("a lock wait without a timeout", locks && !strings.Contains(text, "SKIP LOCKED") && !strings.Contains(text, "FOR UPDATE WAIT 10"))
			for line := range strings.SplitSeq(st.Text, "\n") {
				refuse("an empty line, which ends a statement in SQL*Plus", strings.TrimSpace(line) == "")
			}
		}
	}
}

// TestLongest checks that the seconds for NUMTODSINTERVAL stay below 2^31.
func TestLongest(t *testing.T) {
	const longest = (1<<31 - 1) * 1000000
	for d, want := range map[time.Duration]int64{
		0: 0, 1: 1, -1: 0, time.Microsecond: 1, time.Hour + 1: 3600000001, 1<<63 - 1: longest, -1 << 63: -longest,
	} {
		if got := oracle.Micros(d); got != want {
			t.Errorf("Micros(%v) = %d, want %d", d, got, want)
		}
	}
	at := regexp.MustCompile(`TIMESTAMP '([-0-9 :]+)' \+ NUMTODSINTERVAL\(\(:\d+ - (\d+)\)`)
	n := 0
	for _, st := range oracle.Statements(bound(t, usual)) {
		for _, found := range at.FindAllStringSubmatch(st.Text, -1) {
			n++
			if from, err := time.Parse(time.DateTime, found[1]); err != nil || strconv.FormatInt(from.UnixMicro(), 10) != found[2] {
				t.Errorf("%s: the time %s does not equal %s microseconds since 1970", st.Name, found[1], found[2])
			}
		}
	}
	if n != 7 {
		t.Errorf("found %d expressions that count from a fixed time, want 7", n)
	}
}

// TestLists checks that no list exceeds 1,000 elements and that binds are in order, for any
// number of ids and rows.
func TestLists(t *testing.T) {
	for _, n := range []int{1, 2, 10, 11, 999, 1000, 1001, 2500} {
		for _, st := range oracle.StatementsFor(bound(t, usual), n, min(n, oracle.MostInList)) {
			longest := 0
			for _, list := range lists.FindAllStringSubmatch(st.Text, -1) {
				longest = max(longest, strings.Count(list[1], ",")+1)
			}
			if longest > 1000 {
				t.Errorf("%s has a list of %d elements for %d rows, want at most 1000", st.Name, longest, n)
			}
			if len(st.Text) < 5000 {
				continue // TestRules covers short statements
			}
			for i, b := range bind.FindAllStringSubmatch(quotes.ReplaceAllString(st.Text, ""), -1) {
				if b[1] != strconv.Itoa(i+1) {
					t.Fatalf("%s has the bind :%s where :%d belongs, for %d rows", st.Name, b[1], i+1, n)
				}
			}
		}
	}
}

// TestNamesAreFolded checks that only plain names become upper case.
func TestNamesAreFolded(t *testing.T) {
	for prefix, want := range map[string][2]string{
		"outbox":      {`"OUTBOX"`, `"OUTBOX_LANE"`},
		"MyOut$1#":    {`"MYOUT$1#"`, `"MYOUT$1#_LANE"`},
		"order":       {`"ORDER"`, `"ORDER_LANE"`},
		"out box":     {`"out box"`, `"out box_LANE"`},
		"1st":         {`"1st"`, `"1st_LANE"`},
		"größe":       {`"größe"`, `"größe_LANE"`},
		"{lane} ? :1": {`"{lane} ? :1"`, `"{lane} ? :1_LANE"`},
	} {
		store := bound(t, dialect.Tables{Prefix: prefix, Lanes: 1})
		quoted := want[1]
		if !strings.HasPrefix(want[0], strings.ToUpper(want[0])) {
			quoted = strings.TrimSuffix(want[0], `"`) + `_lane"`
		}
		if text := peek.Statement(store, "deleteReady"); !strings.Contains(text, "FROM "+want[0]+" r WHERE") {
			t.Errorf("prefix %s: got the statement %s, want the table name %s", prefix, text, want[0])
		}
		if text := peek.Statement(store, "claim"); !strings.Contains(text, "FROM "+quoted+" l") {
			t.Errorf("prefix %s: got the statement %s, want the table name %s", prefix, text, quoted)
		}
	}
	store := bound(t, dialect.Tables{Schema: "app", Prefix: "outbox", Lanes: 1})
	if text := peek.Statement(store, "claim"); !strings.Contains(text, `FROM "APP"."OUTBOX_LANE" l`) {
		t.Errorf("got %s, want the schema in upper case", text)
	}
}

// TestIndexesAreQualified checks that each index is created in the schema of its table.
func TestIndexesAreQualified(t *testing.T) {
	n := 0
	for _, text := range oracle.StatementsOf(bound(t, odd), 1) {
		if strings.HasPrefix(text, "CREATE INDEX") || strings.HasPrefix(text, "CREATE UNIQUE INDEX") {
			n++
			if !strings.Contains(text, `INDEX "Odd x"."ORDER_`) || !strings.Contains(text, ` ON "Odd x"."ORDER_`) {
				t.Errorf("got %s, want the schema before the index and the table", text)
			}
		}
	}
	if n != 8 {
		t.Errorf("found %d indexes, want 8", n)
	}
}

// TestBindRefuses tries names that the server would alter or reject.
func TestBindRefuses(t *testing.T) {
	storetest.CheckBind(t, oracle.New(), 128, map[string]dialect.Tables{
		"NotUTF8":     {Schema: "\xff", Prefix: "x", Lanes: 1},
		"QuoteSchema": {Schema: `Odd "x"`, Prefix: "x", Lanes: 1},
		"QuotePrefix": {Prefix: `"`, Lanes: 1},
	})
}

// Statistics that were gathered on an empty table make any index, or none, look good enough.
func TestFrequentStatementsNameTheirIndexes(t *testing.T) {
	rare := regexp.MustCompile(`(?i)^(parked|edit|findReady|viewMessage|.*(requeue|discard|replay|headers|payload))`)
	growing := regexp.MustCompile(`(?:FROM|JOIN|\*/|,) (?:"\w+"\.)?"OUTBOX(?:_PARKED|_DONE|_INBOX|_REVISION|_PROGRESS)?"\s(\w+)`)
	for _, st := range everyStatement(bound(t, usual)) {
		for _, use := range growing.FindAllStringSubmatch(st.Text, -1) {
			if !rare.MatchString(st.Name) && !strings.Contains(st.Text, "("+use[1]+" (") {
				t.Errorf("%s names no index for %s", st.Name, use[0])
			}
		}
	}
}
