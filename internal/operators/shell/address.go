package shell

import (
	"regexp"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/helpers/configerr"
)

// wordPattern matches a flag, or a value as [Quote] and [inSentence] write it.
const wordPattern = `(?:[\w.:/@=-]|'[^'\x60\n]*'|\\'|\$'[^'\x60\n]*')+`

var (
	word = regexp.MustCompile(wordPattern)
	// token matches a user's value in double quotes, or a command in backquotes.
	token = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"|\x60outbox((?: ` + wordPattern + `)+)\x60`)
)

// suggested lists how the commands begin that the library suggests for one outbox. A driver or a broker may repeat
// any text in its error, so no others count.
var suggested = []string{"migrate", "schema", "status", "parked", "find", "positions", "pause", "resume", "pace", "skip", "reread", "discard --id", "subscribers"}

// A piece is a part of a text.
type piece struct {
	text  string
	prose bool     // it is neither a value nor a command
	words []string // of a command, after "outbox" and still quoted
}

func split(text string) (pieces []piece) {
	end := 0
	for _, at := range token.FindAllStringSubmatchIndex(text, -1) {
		found := piece{text: text[at[0]:at[1]]}
		if at[2] >= 0 {
			found.words = word.FindAllString(text[at[2]:at[3]], -1)
		}
		pieces = append(pieces, piece{text: text[end:at[0]], prose: true}, found)
		end = at[1]
	}
	return append(pieces, piece{text: text[end:], prose: true})
}

func (p piece) suggests() bool {
	line := strings.Join(p.words, " ") + " "
	return slices.ContainsFunc(suggested, func(start string) bool { return strings.HasPrefix(line, start+" ") })
}

// namesDatabase reports whether a command with these words does not need OUTBOX_DSN.
func namesDatabase(words []string) bool {
	return slices.ContainsFunc(words, func(w string) bool {
		flag, _, _ := strings.Cut(w, "=")
		return slices.Contains([]string{"--dsn", "--config", "--outbox", "--engine"}, flag)
	})
}

// complete returns the command for a suggestion's words. One that says where its outbox is stays as it is.
func (p Place) complete(words []string) Command {
	line := strings.Join(words, " ")
	placed := strings.HasSuffix(line, p.Flags) || strings.HasPrefix(line+" ", words[0]+p.Flags+" ")
	if placed || namesDatabase(words) {
		return Place{}.After(line)
	}
	if words[0] == "schema" && namesDatabase(word.FindAllString(p.Flags, -1)) { // it opens no database
		if p.Engine == "" {
			return Place{}.After(line)
		}
		p.Flags = Selector(p.Tables) + " --engine " + Quote(p.Engine)
	}
	var own []string
	for i := 0; i < len(words); i++ {
		if words[i] == "--schema" || words[i] == "--prefix" { // from an earlier call
			i++
			continue
		}
		own = append(own, words[i])
	}
	return p.After(strings.Join(own, " "))
}

// Format returns text with each suggestion built anew for the outbox and passed to command, and the rest passed to other.
func (p Place) Format(text string, command func(Command) string, other func(string) string) string {
	var b, rest strings.Builder
	for _, piece := range split(text) {
		if !piece.suggests() {
			rest.WriteString(piece.text)
			continue
		}
		b.WriteString(other(rest.String()) + command(p.complete(piece.words)))
		rest.Reset()
	}
	return b.String() + other(rest.String())
}

// Address tells the commands that text suggests where the outbox is. A later call replaces the flags of [Selector].
func (p Place) Address(text string) string {
	if p.Flags == "" || !strings.Contains(text, "`outbox ") {
		return text
	}
	return p.Format(text, Command.String, func(s string) string { return s })
}

// AddressAll calls [Place.Address] for each text, in place.
func (p Place) AddressAll(texts []string) []string {
	for i := range texts {
		texts[i] = p.Address(texts[i])
	}
	return texts
}

// AddressError is [Place.Address] for an error's text. It returns err itself if that suggests no command.
func (p Place) AddressError(err error) error {
	if err == nil || p.Flags == "" {
		return err
	}
	return configerr.Reword(err, p.Address(err.Error()))
}

// Address is [Place.Address] for a caller that knows only the flags.
func Address(text, flags string) string { return Place{Flags: flags}.Address(text) }

// AddressAll calls [Address] for each text, in place.
func AddressAll(texts []string, flags string) []string { return Place{Flags: flags}.AddressAll(texts) }

// AddressError is [Address] for an error's text.
func AddressError(err error, flags string) error { return Place{Flags: flags}.AddressError(err) }

// Reword applies r to text, but not to its values and commands.
func Reword(text string, r *strings.Replacer) string {
	var b strings.Builder
	for _, piece := range split(text) {
		if piece.prose {
			piece.text = r.Replace(piece.text)
		}
		b.WriteString(piece.text)
	}
	return b.String()
}

// Mention drops the backquotes around the commands in text, which are for another outbox.
func Mention(text string) string {
	var b strings.Builder
	for _, piece := range split(text) {
		if piece.words != nil {
			piece.text = strings.Trim(piece.text, "`")
		}
		b.WriteString(piece.text)
	}
	return b.String()
}
