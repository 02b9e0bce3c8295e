package shopfile

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/input"
)

// This file turns a shop file into YAML nodes, and names the mistakes that editors and pasting bring.

var (
	lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	// joints matches what joining files leaves behind: byte order marks, and the Ctrl-Z of Windows' copy command.
	joints    = regexp.MustCompile(`(?m)^\x{feff}+|\x1a\z`)
	yamlError = regexp.MustCompile(`^yaml: (line \d+: )?`)
	// specialSpace matches a line that has one outside a comment. YAML takes it for a letter.
	specialSpace = regexp.MustCompile(`^[^#]*[^\PZ ]`)
)

// parse returns the lines of the file, and the root of its only document or nil.
func (r *reader) parse(file []byte) (lines []string, root *yaml.Node) {
	text, err := input.Text(file)
	lines = strings.Split(joints.ReplaceAllString(lineEnds.Replace(string(text)), ""), "\n")
	if err != nil {
		r.failf(len(lines), "the file %w", err)
		return lines, nil
	}
	if at := slices.IndexFunc(lines, func(line string) bool { return !utf8.ValidString(line) }); at >= 0 {
		r.failf(at+1, "the line is not valid UTF-8: save the file as UTF-8")
		return nil, nil
	}
	found, err := documents(lines)
	switch {
	case err != nil:
		// The parser names the line where the enclosing block begins, or none. So find the line that brings its error.
		at := sort.Search(len(lines)-1, func(i int) bool {
			_, early := documents(lines[:i+1])
			return early != nil && early.Error() == err.Error()
		})
		r.failf(at+1, "not valid YAML: %s: %s", yamlError.ReplaceAllString(err.Error(), ""), remedy(lines[at]))
	case len(found) == 0:
		r.failf(1, "the file is empty: `outbox config example` prints one to start from")
	case len(found) > 1:
		r.failf(found[1].Line, "a second document begins: put all outboxes in one")
	default:
		root = found[0].Content[0]
	}
	return lines, root
}

// documents returns the first two documents that are not empty.
func documents(lines []string) (found []*yaml.Node, err error) {
	d := yaml.NewDecoder(strings.NewReader(strings.Join(lines, "\n")))
	for len(found) < 2 {
		document := new(yaml.Node)
		if err := d.Decode(document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if document.Content[0].Tag != "!!null" {
			found = append(found, document)
		}
	}
	return found, nil
}

// remedy says how to correct a line that the parser has refused.
func remedy(line string) string {
	switch {
	case strings.Contains(line, "\x00"):
		return input.ZeroByte
	case strings.HasPrefix(line, "```"), strings.HasPrefix(line, "%"):
		return "remove this line"
	case strings.Contains(line, `\`):
		return useSingleQuotes
	case strings.Contains(line, "\t"):
		return "use spaces instead of tabs"
	}
	return `indent with spaces, put one after each colon, and quote values such as "stdout:" and "*_eu"`
}

// blameSpaces adds the first line with a special space to the mistakes, if there are any. It may be the cause of them all.
func (r *reader) blameSpaces(lines []string) {
	if len(r.errs) == 0 {
		return
	}
	if at := slices.IndexFunc(lines, specialSpace.MatchString); at >= 0 {
		r.errs = slices.Insert(r.errs, 0, place{r.path, at + 1}.errorf("the line has a no-break or other special space: use plain spaces"))
	}
}

const useSingleQuotes = "in double quotes a backslash begins an escape, so use single quotes"

var (
	curlyQuoted = regexp.MustCompile(`^[“”„‘’‚«»]`)
	invisible   = regexp.MustCompile(`[\x{200b}\x{2060}\x{feff}]|[^\PZ ]#`)
	escaped     = regexp.MustCompile(`[\p{Cc}\p{Zl}\p{Zp}]`)
)

// checkSpelling refuses a value that is valid YAML, but does not mean what it seems to.
func checkSpelling(key string, n *yaml.Node) error {
	value := strings.TrimSpace(n.Value)
	switch {
	case n.Style&yaml.TaggedStyle != 0 && !slices.Contains([]string{"!!str", "!!int", "!!bool"}, n.Tag):
		return fmt.Errorf("%s has a YAML tag, which is not applied: write the value, or use dsn-env, publish-env or from-env", key)
	case n.Style == 0 && curlyQuoted.MatchString(value):
		return fmt.Errorf("%s is in curly quotes: use straight ones", key)
	case invisible.MatchString(value):
		return fmt.Errorf("%s has an invisible character or a special space: type the line again", key)
	case n.Style&yaml.DoubleQuotedStyle != 0 && escaped.MatchString(value):
		return fmt.Errorf("%s has a control character: %s", key, useSingleQuotes)
	}
	return nil
}
