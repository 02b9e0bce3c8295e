//go:build unix

package behavior

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/sqlite"
)

// testCommands runs the command lines of the release's manual with both versions.
// Each line gets its own copy of an SQLite database that the release has filled.
func testCommands(t *testing.T, both versions) {
	folder := manualFolder(t, both.released)
	lines := commandLines(t, both.released.source)
	succeeded := 0
	both.compare(t, func(v version) facts {
		found := facts{}
		for line, args := range lines {
			code, outcome := tryLine(t, folder, v, args)
			if code == 0 && v == both.released {
				succeeded++
			}
			// A sentence may quote a part of a line, which the release itself refuses.
			if code != exitUsage || v == both.tree {
				found[line] = outcome
			}
		}
		return found
	})
	t.Logf("%d of %d command lines succeed with the release", succeeded, len(lines))
	if succeeded <= len(lines)*2/3 {
		t.Error("too few lines succeed: add the manual's new names to placeholders and manualFolder")
	}
}

const (
	exitUsage = 2
	localDSN  = "sqlite:outbox.db"
)

// manualFolder returns the files that the command lines work on.
func manualFolder(t *testing.T, v version) fs.FS {
	t.Helper()
	dir := t.TempDir()
	for _, prefix := range []string{"outbox", "billing"} {
		c := call{dir: dir, env: []string{"OUTBOX_DSN=" + localDSN, "OUTBOX_PREFIX=" + prefix}}
		c.ok(t, v.command, "migrate")
		fill(t, v.command, c, c)
		c.ok(t, v.command, "discard", "--topic", "payments", "--state", "held")
	}
	shop := `outboxes: {orders: {dsn: "` + localDSN + `", publish: "discard:"}}`
	must(t, os.WriteFile(filepath.Join(dir, "shop.yaml"), []byte(shop), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "payload.json"), []byte("1"), 0o600))
	edit := `{"id":"` + deadID + `","data":1}`
	must(t, os.WriteFile(filepath.Join(dir, "edits.json"), []byte(edit), 0o600))
	return os.DirFS(dir)
}

// tryLine runs a line in a copy of folder.
func tryLine(t *testing.T, folder fs.FS, v version, args []string) (code int, outcome string) {
	t.Helper()
	c := call{dir: t.TempDir(), env: []string{"OUTBOX_DSN=" + localDSN}}
	defer os.RemoveAll(c.dir) //nolint:errcheck // it only frees the space early
	if !slices.Contains(offline, args[0]) {
		c.env = nil
		r := c.run(t, v.command, args...)
		return r.code, r.outcome()
	}
	if slices.Contains(args, "--outbox") {
		c.env = []string{"OUTBOX_CONFIG=shop.yaml"}
	}
	must(t, os.CopyFS(c.dir, folder))
	r := c.run(t, v.command, args...)
	db, err := sqlite.Open(filepath.Join(c.dir, "outbox.db"))
	must(t, err)
	defer db.Close()
	return r.code, r.outcome() + ", leaves " + census(t, db, "outbox") + " and " + census(t, db, "billing")
}

var (
	// commandLine matches a call at the start of a line or in a code span.
	commandLine = regexp.MustCompile("(?m)(?:^ *(?:\\$ )?(?:\\w+=\\S+ )*|`)outbox ([a-z][^`\n]*)")
	shellWord   = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
)

// commandLines returns the confined arguments of each call in the manual below source, by their text.
func commandLines(t *testing.T, source string) map[string][]string {
	t.Helper()
	lines := make(map[string][]string)
	for _, page := range pages(t, source) {
		joined := strings.ReplaceAll(read(t, page), "\\\n", " ")
		for _, match := range commandLine.FindAllStringSubmatch(joined, -1) {
			args := confine(split(match[1]))
			lines[strings.Join(args, " ")] = args
		}
	}
	return lines
}

// pages returns the paths of the README and of the manual's pages for users.
func pages(t *testing.T, source string) []string {
	t.Helper()
	docs := filepath.Join(source, "docs")
	forUsers := slices.DeleteFunc(filesBelow(t, docs, ".md"), func(path string) bool { return strings.HasPrefix(path, docs+"/internals/") })
	return append(forUsers, filepath.Join(source, "README.md"))
}

// filesBelow returns the paths of the files with an extension, in folders of any depth.
func filesBelow(t *testing.T, dir, extension string) (paths []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == extension {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// placeholders holds a value for each word that the manual leaves to its reader.
var placeholders = map[string]string{
	"ID": deadID, "KEY": "alice", "NAME": "orders", "CONSUMER": "billing", "TEXT": "unknown", "COMMAND": "status",
	"ENGINE": "postgres", "N": "3", "TIME": "24h", "RETENTION": "24h", "$deploy": "24h",
	"10m": "24h", // a slow run could outlast --since 10m
}

// split returns a line's words up to its first redirection, pipe or comment. No shell ever sees the line.
func split(line string) (args []string) {
	for _, word := range shellWord.FindAllString(line, -1) {
		if strings.ContainsAny(word[:1], "<>|&;#") {
			break
		}
		words := []string{word}
		name, value, ok := strings.Cut(word, "=")
		if ok && local[strings.TrimLeft(name, "-")] != "" {
			words = []string{name, value}
		}
		for _, w := range words {
			w = strings.Trim(w, `'"`)
			args = append(args, cmp.Or(placeholders[w], w))
		}
	}
	return args
}

var (
	// offline lists the commands that end by themselves, and reach nothing but the outboxes of --dsn or --config.
	offline = strings.Fields(`audit config discard edit enqueue erase expire find health help migrate pace parked pause
		positions purge replay requeue reread resume schema show skip status subscribers undo version`)
	// local holds the test's own value for each flag that names a database or a file.
	local = map[string]string{"dsn": localDSN, "config": "shop.yaml", "outbox": "orders", "payload-file": "payload.json", "file": "edits.json"}
	// elsewhere matches a URL, a MySQL DSN or a path outside the folder.
	elsewhere = regexp.MustCompile(`://|@|^[/~]|\.\./`)
)

// confine rewrites a line so that it reaches nothing that the manual names. A command that is not offline only parses its flags.
func confine(args []string) []string {
	for i := 1; i < len(args); i++ {
		value, ok := local[strings.TrimLeft(args[i-1], "-")]
		if ok && strings.HasPrefix(args[i-1], "-") {
			args[i] = value
		} else if elsewhere.MatchString(args[i]) {
			args[i] = "nowhere"
		}
	}
	if slices.Contains(offline, args[0]) {
		return args
	}
	return append(args, "--help", "--help") // a last flag may take the first as its value
}

func TestConfine(t *testing.T) {
	for line, want := range map[string]string{
		"status --dsn postgres://db.invalid/shop":    "status --dsn " + localDSN,
		"status -dsn='host=db.invalid user=app'":     "status -dsn " + localDSN,
		"config check --config /etc/shop.yaml":       "config check --config shop.yaml",
		"status --new app@tcp(db.invalid)/shop":      "status --new nowhere",
		`schema --grants | psql "$OUTBOX_DSN"`:       "schema --grants",
		"relay --publish 'kafka://k.invalid/?a&b' &": "relay --publish nowhere --help --help",
		"new-command --key KEY # a comment":          "new-command --key alice --help --help",
	} {
		if got := strings.Join(confine(split(line)), " "); got != want {
			t.Errorf("%s becomes %q, want %q", line, got, want)
		}
	}
}
