package shell

import (
	"regexp"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// Selector returns the flags that choose these tables, each after a space. The default tables need none.
func Selector(t dialect.Tables) (flags string) {
	if t.Schema != "" {
		flags += " --schema " + Quote(t.Schema)
	}
	if t.Prefix != "" && t.Prefix != "outbox" {
		flags += " --prefix " + Quote(t.Prefix)
	}
	return flags
}

var (
	// suggestion matches a command between backquotes that works on one outbox.
	suggestion = regexp.MustCompile("`outbox (migrate|status|health|parked|find|show|requeue|edit|discard|undo|replay|erase|purge|pause|resume|pace|expire|positions|skip|reread|schema|move)\\b[^`]*`")
	// selector matches what [Selector] adds to a suggestion.
	selector = regexp.MustCompile("( --(schema|prefix) ('[^']*'|[^ '`]|\\\\')+)+`$")
	// database matches a flag with which a command does not need OUTBOX_DSN.
	database = regexp.MustCompile(` --(dsn|config|outbox|engine) | --from DSN`)
)

func namesDatabase(line string) bool { return database.MatchString(line) }

// Address adds flags to the commands that text suggests, so that they work as pasted. The flags replace those
// of an earlier call. A command that says where its outbox is stays as it is.
func Address(text, flags string) string {
	if flags == "" || !strings.Contains(text, "`outbox ") {
		return text
	}
	return suggestion.ReplaceAllStringFunc(text, func(command string) string {
		single := strings.HasPrefix(command, "`outbox schema") || strings.HasPrefix(command, "`outbox move") // see [Place.Address]
		if namesDatabase(command) || single && namesDatabase(flags) {
			return command
		}
		return strings.TrimSuffix(selector.ReplaceAllLiteralString(command, "`"), "`") + flags + "`"
	})
}

// AddressAll calls [Address] for each text, in place.
func AddressAll(texts []string, flags string) []string {
	for i := range texts {
		texts[i] = Address(texts[i], flags)
	}
	return texts
}

// AddressError is [Address] for an error's text. It returns err itself if that suggests no command.
func AddressError(err error, flags string) error {
	if err == nil || flags == "" {
		return err
	}
	return withText(err, Address(err.Error(), flags))
}

func withText(err error, text string) error {
	if text == err.Error() {
		return err
	}
	return &addressed{err, text}
}

type addressed struct {
	err  error
	text string
}

func (e *addressed) Error() string { return e.text }
func (e *addressed) Unwrap() error { return e.err }
