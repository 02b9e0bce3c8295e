package shell

import "strings"

// A Command is a command line of outbox.
type Command struct {
	// Line has only printable characters.
	Line string
	// Blanks lists the placeholders in Line. A command with blanks must not look as if it ran as shown.
	Blanks []string
}

// String returns the command as a part of a sentence. It stands in backquotes unless it has blanks.
func (c Command) String() string {
	line := inSentence(c.Line)
	if len(c.Blanks) == 0 {
		return "`" + line + "`"
	}
	return strings.ReplaceAll(line, `"`, `'$'\x22''`) + c.Note() // without backquotes, a double quote would begin a value
}

// Note returns what follows the line of a command with blanks, beginning with a space. It is empty for others.
func (c Command) Note() string {
	if len(c.Blanks) == 0 {
		return ""
	}
	return " (fill in " + strings.Join(c.Blanks, ", ") + ")"
}

// Suggest returns a command for a sentence, without saying where the outbox is. The flags' values must come from [Quote].
func Suggest(name, flags string) string { return Place{}.Command(name, flags).String() }
