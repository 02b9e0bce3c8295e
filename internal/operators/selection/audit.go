package selection

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// idList matches flags that begin with ids, as a filter prints them or as [FitIDs] has left them.
var idList = regexp.MustCompile(`(?s)^(\(\d+ ids\) )?(--all )?((?:--id [-0-9a-f]{36} ?){2,})(?:… ?)?(.*)$`)

// idFlag is the length of an id's flag, with its space.
const idFlag = len("--id ") + 36 + 1

// FitIDs shortens a filter's flags to size bytes by leaving out the last ids. The result then begins with the number
// of all ids. It keeps the first id and all other flags, so it may still be too long.
func FitIDs(flags string, size int) string {
	if len(flags) <= size {
		return flags
	}
	parts := idList.FindStringSubmatch(flags)
	if parts == nil {
		return flags
	}
	count, all, ids, rest := parts[1], parts[2], strings.TrimSpace(parts[3])+" ", parts[4]
	n := len(ids) / idFlag
	switch {
	case count != "":
	case strings.HasSuffix(flags, "…"): // the audit log has cut the flags, perhaps among the ids
		count = fmt.Sprintf("(%d or more ids) ", n)
	default:
		count = fmt.Sprintf("(%d ids) ", n)
	}
	room := size - len(count+all+"… "+rest)
	kept := min(max(room/idFlag, 1), n-1)
	return strings.TrimSpace(count + all + ids[:kept*idFlag] + "… " + rest)
}

// ForTable returns flags for a table of the audit log. It shortens a list of more than ten ids.
func ForTable(flags string) string {
	if strings.Count(flags, "--id ") <= 10 {
		return flags
	}
	return FitIDs(flags, 4*idFlag)
}

// A Recorder calls do, and records it in the audit log as an action with these flags. The function do returns how many messages it has changed.
type Recorder func(ctx context.Context, action, flags string, do func() (int, error)) (int, error)

// An AuditDoor lets a public type share its [Recorder] with this module alone. The type embeds it under an unexported name.
type AuditDoor struct{ recorder Recorder }

// NewAuditDoor returns a door to r.
func NewAuditDoor(r Recorder) AuditDoor { return AuditDoor{r} }

func (d AuditDoor) heldRecorder() Recorder { return d.recorder }

// RecorderOf returns the recorder of an operator.
func RecorderOf(operator interface{ heldRecorder() Recorder }) Recorder {
	return operator.heldRecorder()
}
