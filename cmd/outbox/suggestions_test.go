package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"html"
	"maps"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/ui"
)

// awkward is in every name. It has what a shell, a terminal or a flag parser would obey, and what looks like a suggestion.
const awkward = "--prefix  it's \"$HOME\" `outbox pause --all` \\ Config.Prefix\nLINE\x1b[31m\u009b日本"

// awkwardHeader lacks the line break, which Enqueue refuses in a header.
var awkwardHeader = strings.ReplaceAll(awkward, "\n", "")

// A hintMode is one way to reach an outbox. A command that goes another way fails: the default
// prefix has no tables, and the shop file's other entry has no database.
type hintMode struct {
	*cmdtest.Shell
	flags []string // choose the outbox
	shop  []string // choose its shop, or else the outbox
	root  string   // of its pages
}

// hintModes returns the modes of an outbox with the prefix billing. It writes the shop file.
func hintModes(t *testing.T, dsn, file string) map[string]*hintMode {
	t.Helper()
	const text = "defaults: {publish: 'discard:'}\noutboxes:\n  a: {dsn: %q, prefix: billing}\n  other: {dsn: 'sqlite:none/none.db'}\n"
	cmdtest.WriteFile(t, file, fmt.Sprintf(text, dsn))
	tables := []string{"--prefix", "billing"}
	byFlag := append([]string{"--dsn", dsn}, tables...)
	mode := func(env map[string]string, flags, shop []string, root string) *hintMode {
		env["OUTBOX_UI_TOKEN"] = uitest.Token
		return &hintMode{cmdtest.With(t, env), flags, shop, root}
	}
	return map[string]*hintMode{
		"OUTBOX_DSN":    mode(map[string]string{"OUTBOX_DSN": dsn}, tables, tables, ""),
		"--dsn":         mode(map[string]string{}, byFlag, byFlag, ""),
		"OUTBOX_CONFIG": mode(map[string]string{"OUTBOX_CONFIG": file}, []string{"--outbox", "a"}, nil, "outboxes/a/"),
		"--config":      mode(map[string]string{}, []string{"--config", file, "--outbox", "a"}, []string{"--config", file}, "outboxes/a/"),
	}
}

// usualModes returns only the mode in which a suggestion must repeat the most flags, except in the long run.
func usualModes(modes map[string]*hintMode) map[string]*hintMode {
	if level.IsLong() {
		return modes
	}
	return map[string]*hintMode{"--config": modes["--config"]}
}

// awkwardModes changes to a folder with an awkward name, and returns modes with paths relative to it.
func awkwardModes(t *testing.T) map[string]*hintMode {
	t.Helper()
	platform.NeedsUnix(t, "a shell runs the commands")
	folder := filepath.Join(t.TempDir(), awkward+" #%41")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(folder)
	return hintModes(t, "sqlite:o.db", "the shop.yaml")
}

// paste runs a command line through a shell in another folder. It must succeed.
func paste(s *cmdtest.Shell, line string) string {
	t := s.T
	t.Helper()
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("there is no bash")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), bash, "-c", `outbox() { exec "$0" "$@"; }; `+line, self)
	cmd.Dir, cmd.Env = t.TempDir(), []string{cmdtest.MainVariable + "=1"}
	for name, value := range s.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", line, err, out)
	}
	checkPrintable(t, line, string(out))
	return string(out)
}

func checkPrintable(t *testing.T, what, text string) {
	t.Helper()
	if strings.Contains(text, "\nLINE") || strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }) {
		t.Errorf("%s prints a control character:\n%q", what, text)
	}
}

var (
	inText = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"|` + "`(outbox [^`]+)`")
	onPage = regexp.MustCompile(`<(?:code|dd class="mono wrap")>(outbox [^<]+)<`)
)

// suggested returns the commands that text shows as runnable, other than those for help.
func suggested(pattern *regexp.Regexp, text string) (lines []string) {
	for _, found := range pattern.FindAllStringSubmatch(text, -1) {
		line := found[1]
		if pattern == onPage {
			line = html.UnescapeString(line)
		}
		if line != "" && !strings.HasSuffix(line, " --help") && !strings.HasSuffix(line, "--outbox other") {
			lines = append(lines, line)
		}
	}
	return lines
}

// said runs a command on the outbox, and returns what it suggests.
func (m *hintMode) said(stdin string, args ...string) []string {
	r := m.Run(strings.NewReader(stdin), slices.Concat(args, m.flags)...)
	checkPrintable(m.T, "outbox "+args[0], r.Out+r.Err)
	if slices.Contains(args, "--json") {
		return nil
	}
	return suggested(inText, r.Out+r.Err)
}

// pageText gets a page as a logged-in operator.
func pageText(t *testing.T, url string) (text string) {
	t.Helper()
	await.True(t, "a reading of every outbox", func() bool {
		_, text = get(t, strings.Replace(url, "//", "//jo:"+uitest.Token+"@", 1))
		return !strings.Contains(text, "no answer yet")
	})
	return text
}

// An incident is the outbox in o.db, with all that calls for advice. It names its messages.
type incident struct {
	t       *testing.T
	ids     map[string]uuid.UUID
	deadPos int64
}

func (in *incident) with(f func(*outbox.Outbox)) {
	db := openDB(in.t, "sqlite:o.db")
	defer db.Close()
	box, err := outbox.New(db, sqlite.New(), outbox.Config{Prefix: "billing", Lanes: 1})
	in.check(err)
	f(box)
}

func (in *incident) check(errs ...error) {
	in.t.Helper()
	if err := errors.Join(errs...); err != nil {
		in.t.Fatal(err)
	}
}

// put enqueues a message for each name.
func (in *incident) put(box *outbox.Outbox, names ...string) {
	for _, name := range names {
		key := awkward + strings.Replace(name, "held", "dead", 1)
		m := outbox.Message{Topic: awkward, Key: key, Type: awkward, Headers: map[string]string{"h": awkwardHeader}, Payload: []byte(name)}
		if name == "dead" { // too long for the page
			m.Payload = append(m.Payload, strings.Repeat(".", 64<<10)...)
		}
		in.ids[name] = uitest.Put(in.t, box, m)[0]
	}
}

// deliver treats each message as its name says.
func (in *incident) deliver(box *outbox.Outbox, discard string) {
	uitest.Drain(in.t, box, func(m relay.Message) error {
		switch name := string(m.Payload); {
		case strings.HasPrefix(name, "published"):
			return nil
		case strings.HasPrefix(name, "retry"):
			return errors.New(awkward)
		}
		return relay.Permanent(errors.New(awkward))
	})
	_, err := box.Discard(in.t.Context(), outbox.Filter{IDs: []uuid.UUID{in.ids[discard]}}, 0)
	in.check(err)
}

func (in *incident) begin(box *outbox.Outbox) {
	t, ctx := in.t, in.t.Context()
	_, err := box.Migrate(ctx)
	in.check(err)
	uitest.Receive(t, box, "east", uitest.Source{Loss: &receive.Loss{ID: "1", Topic: awkward, Messages: 80, Reason: "trimmed\x1b"}})()
	losses, err := box.Parked(ctx, outbox.Filter{}, 0, 1)
	in.check(err)
	in.ids["loss"] = losses[0].ID
	in.put(box, "retry", "dead", "held", "discarded", "published")
	in.deliver(box, "discarded")
	dead, err := box.Parked(ctx, outbox.Filter{IDs: []uuid.UUID{in.ids["dead"]}}, 0, 1)
	in.check(err)
	in.deadPos = dead[0].Pos
	in.put(box, "retry later", "dead later", "discarded later", "published later")
	_, err = box.DB().ExecContext(ctx, "UPDATE billing_parked SET created_at = created_at - 86400000000")
	operator := uitest.Operator(t, box, awkward)
	in.check(err, operator.Pause(ctx, outbox.Scope{Topic: awkward + "paused"}, 0), operator.Pace(ctx, outbox.Scope{Topic: awkward + "paced"}, 5))
}

// save returns a function that restores the database.
func (in *incident) save() (restore func()) {
	data := cmdtest.ReadFile(in.t, "o.db") // its last connection has emptied the log
	return func() { cmdtest.WriteFile(in.t, "o.db", data) }
}

// state describes each message and control by its name.
func (in *incident) state() map[string]string {
	state := make(map[string]string)
	in.with(func(box *outbox.Outbox) {
		for name, id := range in.ids {
			list, err := box.Find(in.t.Context(), id)
			in.check(err)
			for _, s := range list {
				state[name] += s.State + " "
			}
		}
		controls, err := box.Controls(in.t.Context())
		in.check(err)
		for _, c := range controls {
			state["control "+cmp.Or(strings.TrimPrefix(c.Topic, awkward), "of "+strings.Replace(c.Topic, awkward, "topic", 1))] = fmt.Sprint(c.Paused, c.Rate, c.MaxAge)
		}
	})
	return state
}

// changed lists the names whose states differ.
func changed(before, after map[string]string) string {
	all := maps.Clone(before)
	maps.Copy(all, after)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return before[name] == after[name] })
	return strings.Join(names, ", ")
}

// An effect is what a command must do: change exactly these messages and controls, and print this message's id.
type effect struct{ changes, prints string }

// effects maps the names of the commands that something must suggest to their effects. It may suggest no others.
type effects map[string]effect

// TestSuggestedCommandsRun runs what the command line and the page suggest, after further messages have come to match.
func TestSuggestedCommandsRun(t *testing.T) {
	fixed, built := suggestionsInSource(t)
	modes := awkwardModes(t)
	in := &incident{t: t, ids: make(map[string]uuid.UUID)}
	in.with(in.begin)
	atFirst := in.save()

	id := func(name string) string { return in.ids[name].String() }
	trouble := effects{"parked": {prints: "retry"}, "discard": {changes: "loss"}}
	lines := []struct {
		args []string
		want effects
	}{
		{[]string{"status"}, trouble},
		{[]string{"health", "--max-dead", "5"}, trouble},
		{[]string{"undo", "--topic", "none", "--dry-run"}, effects{"find": {prints: "discarded"}}},
		{[]string{"requeue", "--state", "held", "--dry-run"}, effects{"parked": {prints: "dead"}}},
		{[]string{"requeue", "--id", id("published")}, effects{"find": {prints: "published"}}},
		{[]string{"edit", "--id", id("retry"), "--payload-file", "the shop.yaml"}, effects{"pause": {changes: "control of topic"}}},
		{[]string{"resume", "--topic", awkward + "paced"}, effects{"pace": {changes: "control paced"}, "resume": {changes: "control paused"}}},
		{[]string{"skip", "--all"}, effects{"positions": {}}},
		{[]string{"discard", "--all", "--dry-run"}, nil},
		{[]string{"replay", "--state", "discarded", "--dry-run"}, nil},
		{[]string{"parked"}, nil},
		{[]string{"parked", "--json"}, nil},
		{[]string{"find", "--state", "published"}, nil},
		{[]string{"show", "--id", id("dead")}, nil},
		{[]string{"audit"}, nil},
	}
	topic := "?topic=" + url.QueryEscape(awkward)
	all := topic + "&type=" + url.QueryEscape(awkward) + "&header=" + url.QueryEscape("h="+awkwardHeader)
	pages := map[string]effects{
		"":       trouble,
		"parked": nil,
		fmt.Sprint("parked/", in.deadPos, "?payload=1"): {"show": {}},
		"controls":                    nil,
		"audit":                       nil,
		"history" + all + "&since=1h": {"find": {prints: "published"}},
		"act/requeue" + all + "&error=" + url.QueryEscape(awkward): {"requeue": {changes: "dead"}},
		"act/discard" + topic + "&state=retry":                     {"discard": {changes: "retry"}},
		"act/undo" + topic + "&since=1h":                           {"undo": {changes: "discarded"}},
		"act/replay" + topic + "&since=1h":                         {"replay": {changes: "published"}},
		"act/pause" + topic:                                        {"pause": {changes: "control of topic"}},
		"act/resume" + topic + "paused":                            {"resume": {changes: "control paused"}},
		"act/pace" + topic + "&rate=5":                             {"pace": {changes: "control of topic"}},
		"act/expire" + topic + "&after=1000h":                      {"expire": {changes: "control of topic"}},
	}

	ran := make(map[string]bool) // by the command's name
	for mode, m := range usualModes(modes) {
		todo := make(map[string]effect)
		note := func(source string, found []string, want effects) {
			missing := maps.Clone(want)
			for _, line := range found {
				name := strings.Fields(line)[1]
				if _, ok := want[name]; !ok {
					t.Errorf("%s: %q suggests %s: say here what that must do", mode, source, line)
					continue
				}
				todo[line], ran[name] = want[name], true
				delete(missing, name)
			}
			if len(missing) > 0 {
				t.Errorf("%s: %q suggests %q, and not %v", mode, source, found, missing)
			}
		}
		for _, l := range lines {
			atFirst()
			note(strings.Join(l.args, " "), m.said("", l.args...), l.want)
		}
		atFirst()
		p := m.Go(slices.Concat([]string{"ui", "--listen", "127.0.0.1:0"}, m.shop)...)
		for path, want := range pages {
			note(path, suggested(onPage, pageText(t, pageURL(p)+m.root+path)), want)
		}
		p.Stop()

		in.with(func(box *outbox.Outbox) { in.deliver(box, "discarded later") })
		restore, before := in.save(), in.state()
		for line, want := range todo {
			// The limit alone would hide that a later message matches.
			out := paste(m.Shell, regexp.MustCompile(` --limit 1$`).ReplaceAllString(line, " --limit 9"))
			if got := changed(before, in.state()); got != want.changes {
				t.Errorf("%s: %s changes %q, want %q", mode, line, got, want.changes)
			}
			if want.prints != "" && !strings.Contains(out, id(want.prints)) || strings.Contains(out, id("published later")) {
				t.Errorf("%s: %s prints %.2000s, want the message %q", mode, line, out, want.prints)
			}
			restore()
		}
	}

	// Many fixed suggestions need a damaged database to appear. So they come from the source.
	atFirst()
	before := in.state()
	place := shell.Place{Engine: "postgres", Flags: shell.InShop("the shop.yaml", "a")} // SQLite has no grants
	for line, file := range fixed {
		addressed := place.Address("`" + line + "`")
		if !strings.Contains(addressed, "--config") && !strings.Contains(addressed, "--engine") && !regexp.MustCompile(`help$|example$`).MatchString(line) {
			t.Errorf("%s: nothing tells `%s` where the outbox is", file, line)
			continue
		}
		if line == "outbox subscribers --enable" { // this outbox is a consumer's: TestSubscriberWaitsForItsProducer pastes it
			continue
		}
		paste(modes["--config"].Shell, strings.Trim(addressed, "`"))
		ran[strings.Fields(line)[1]] = true
	}
	if got := changed(before, in.state()); got != "" {
		t.Errorf("the fixed suggestions change %s", got)
	}
	elsewhere := []string{
		"skip", "reread", // they need a broker: package cutovertest
		"catch", "verify", // they have blanks: TestNoticesCommandsRecover
		"move",        // TestMoveNamesWhatStaysBehind
		"subscribers", // TestSuggestedRemovalRuns
	}
	for name, file := range built {
		if !ran[name] && !slices.Contains(elsewhere, name) {
			t.Errorf("%s suggests outbox %s: let this test run it", file, name)
		}
	}
}

// suggestionsInSource returns the command lines that the source has in backquotes, and the names of the commands that it
// builds. Each comes with one of its files.
func suggestionsInSource(t *testing.T) (fixed, built map[string]string) {
	t.Helper()
	fixed, built = make(map[string]string), make(map[string]string)
	inString := regexp.MustCompile("`(outbox [^`]*?)(?:%s)?`") // that verb takes the tables' flags
	call := regexp.MustCompile(`(?:shell\.Suggest|[pP]lace(?:\(\)|\{[^}]*\})?\.(?:Command|After)|\bp\.command|\bl\.see|statusreport\.Advise)\("([a-z]+)`)
	err := filepath.WalkDir("../..", func(path string, d os.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{".git", "test", "testing", "bench", "examples", "shell", "configerr"}, d.Name()) {
			return filepath.SkipDir
		}
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text := cmdtest.ReadFile(t, path)
		for line := range strings.Lines(text) {
			if !strings.Contains(line, "`outbox ") && !strings.Contains(line, `("`) || strings.HasPrefix(strings.TrimSpace(line), "//") {
				continue
			}
			for _, found := range inString.FindAllStringSubmatch(line, -1) {
				fixed[strings.Replace(found[1], "%s", "status", 1)] = path // as in outbox %s --help
			}
			for _, found := range call.FindAllStringSubmatch(line, -1) {
				built[found[1]] = path
			}
		}
		return nil
	})
	if err != nil || len(fixed) < 10 || len(built) < 5 {
		t.Fatalf("found %d and %d suggestions: %v", len(fixed), len(built), err)
	}
	return fixed, built
}

// The advice to migrate creates the outbox that was missing.
func TestSuggestedMigrationRuns(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	for name, m := range awkwardModes(t) {
		for _, hasFile := range []bool{false, true} {
			_ = os.Remove("o.db") // it may be missing
			if hasFile {
				execOn(t, "sqlite:o.db", "CREATE TABLE orders (id INTEGER)")
			}
			found := slices.Compact(slices.Concat(m.said("", "status"), m.said("", "parked"), m.said("", "enqueue"), m.said("", "edit")))
			if len(found) != 1 || !strings.HasPrefix(found[0], "outbox migrate") {
				t.Fatalf("%s: the suggestions are %q, want one migration", name, found)
			}
			paste(m.Shell, found[0])
			m.OK("", append([]string{"status"}, m.flags...)...)
		}
	}
}

// A tenant's commands reach its schema. One that lacks the DSN does not look runnable.
func TestSuggestionsForTenants(t *testing.T) {
	platform.NeedsUnix(t, "a shell runs the commands")
	for _, server := range optin.Servers(t, "postgres") {
		schema := "hints_" + strings.ToLower(rand.Text()[:10])
		execOn(t, server.DSN, "CREATE SCHEMA "+schema)
		t.Cleanup(func() { execOn(t, server.DSN, "DROP SCHEMA "+schema+" CASCADE") })
		box, err := outbox.New(openDB(t, server.DSN), targetOf(t, server.DSN).Dialect, outbox.Config{Schema: schema, Prefix: "billing", Lanes: 1})
		if err == nil {
			_, err = box.Migrate(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		uitest.Publish(t, box, 1, "refused")
		uitest.Kill(t, box, "shown")
		file := cmdtest.File(t, fmt.Sprintf("outboxes:\n  a: {dsn: %q, prefix: billing, schema: %q, publish: none}\n", server.DSN, schema+"*"))
		s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": server.DSN})
		var found []string
		for _, flags := range []string{"", shell.InShop(file, "a/"+schema)} {
			page := httptest.NewServer(uitest.NewPage(t, box, ui.Config{Token: uitest.Token, Flags: flags}))
			found = append(found, suggested(onPage, pageText(t, page.URL+"/act/requeue?all=1"))...)
			found = append(found, suggested(onPage, pageText(t, page.URL+"/act/replay?since=1h&topic=payments"))...)
			page.Close()
		}
		uitest.Kill(t, box, "late")
		for _, line := range found {
			shows(t, paste(s, strings.Replace(line, "--limit 1", "--dry-run", 1)), "1 message would be")
		}
		if len(found) != 4 {
			t.Errorf("the pages suggest %q, want four commands", found)
		}
		s.Says(cli.ExitUsage, "status --config "+file+" --outbox a/new", "with outbox migrate --dsn DSN --schema NAME --prefix billing (fill in DSN, NAME)")
	}
}

func TestSuggestionsHideWhatMayBeAPassword(t *testing.T) {
	for _, rest := range []string{"?_pragma=key(secret)", ";Password=secret"} {
		said := cmdtest.With(t, nil).Run(nil, "status", "--dsn", "sqlite:"+filepath.Join(t.TempDir(), "none.db")+rest)
		if !strings.Contains(said.Err, "run outbox migrate --dsn DSN (fill in DSN)") || strings.Contains(said.Err, "secret") {
			t.Errorf("with %s: %v", rest, said)
		}
	}
}

// A relay's log and its page suggest commands for the relay's own database.
func TestSuggestionsOfARelay(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	dsn := s.Env["OUTBOX_DSN"]
	if log := s.Refuse("--dsn", dsn).Err; !strings.Contains(log, "outbox parked --state dead --dsn ") {
		t.Errorf("the log's hint lacks --dsn:\n%s", log)
	}

	s.Env["OUTBOX_UI_TOKEN"] = uitest.Token
	base, _, _ := serving(t, s, "--sleep", "1m", "--http", "127.0.0.1:0")
	page := pageText(t, base+"/outboxes/default/act/requeue?state=dead")
	if !strings.Contains(page, "outbox requeue --prefix outbox --state dead") {
		t.Errorf("the page's command needs a shop file:\n%s", page)
	}
}

// The reader's shell has the prefix of another outbox in the same database.
func TestPagesCommandIgnoresTheShellsPrefix(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	s.Refuse()
	s.OK("", "migrate", "--prefix", "billing")
	s.Env["OUTBOX_UI_TOKEN"] = uitest.Token
	p := s.Start(nil, nil, "ui", "--listen", "127.0.0.1:0")
	lines := suggested(onPage, pageText(t, pageURL(p)+"/act/discard?state=dead"))
	p.Stop()
	s.Env["OUTBOX_PREFIX"] = "billing"
	if len(lines) != 1 {
		t.Fatalf("the page suggests %q, want one command", lines)
	}
	shows(t, paste(s, lines[0]), "1 message discarded")
}
