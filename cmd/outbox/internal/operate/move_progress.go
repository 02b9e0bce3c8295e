package operate

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/move"
)

// moveProgress shows a move on one line of a terminal. Without a terminal, it prints a line for each
// stage, for the stage's first and last count, and every ten seconds.
type moveProgress struct {
	p     *cli.Process
	line  *cli.ProgressLine
	stage move.Stage
	last  time.Time
	at    move.Progress // the stage's last count
}

func (s *moveProgress) show(at move.Progress) {
	due := at.Stage != s.stage || time.Since(s.last) > 10*time.Second
	if at.Stage != s.stage {
		s.at = move.Progress{}
	}
	if at.All > 0 {
		due = due || s.at.All == 0 || at.Done == at.All && s.at.Done != at.Done
		s.at = at
	}
	text := string(at.Stage)
	switch {
	case at.Stage == move.Forwarding:
		text = fmt.Sprintf("the target is open; forwarding, %d so far", at.Rows)
	case s.at.All > 0:
		text += fmt.Sprintf(" %s: %d of %d rows in all", s.at.Table, s.at.Done, s.at.All)
	}
	s.line.Show("%s …", text)
	s.stage = at.Stage
	if !s.line.Visible() && due {
		s.last = time.Now()
		s.p.Tell("%s\n", text)
	}
}
