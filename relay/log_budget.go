package relay

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// A logBudget decides which failures get a line of their own. It has separate shares, so that no flood takes that of dead letters.
//
// An operator needs the id of each dead letter, but a line for every failure would flood the log.
type logBudget struct {
	dead, attempts logShare
	faults         logShare // outages and panics
	suspects       logShare
}

func newLogBudget() logBudget {
	return logBudget{
		dead:     logShare{open: 10, reserved: 10, rareBelow: 3},
		attempts: logShare{open: 5, reserved: 5, rareBelow: 1},
		faults:   logShare{reserved: 5, rareBelow: 1},
		suspects: logShare{open: 5, reserved: 5, rareBelow: 1},
	}
}

// A logShare is a number of lines a minute. The open ones go to the first failures. The reserved ones go to rare causes,
// which have had fewer than rareBelow lines in this hour. So a frequent cause cannot hide another.
type logShare struct {
	open, reserved, rareBelow int

	mu           sync.Mutex
	minute, hour time.Time        // when each began
	spent        int              // in this minute
	lines        map[logCause]int // in this hour; only a line adds an entry
}

// take spends a line on a failure. It reports false if there is none for its cause.
func (s *logShare) take(c logCause) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.minute) >= time.Minute {
		s.minute, s.spent = now, 0
	}
	if now.Sub(s.hour) >= time.Hour {
		s.hour, s.lines = now, make(map[logCause]int)
	}
	limit := s.open
	if s.lines[c] < s.rareBelow {
		limit += s.reserved
	}
	if s.spent >= limit {
		return false
	}
	s.spent++
	s.lines[c]++
	return true
}

// A logCause groups the failures that probably have the same reason.
type logCause struct{ topic, messageType, outage string }

// messageCause ignores the error, whose text may differ for each message.
func messageCause(m Message) logCause { return logCause{topic: m.Topic, messageType: m.Type} }

// outageCause ignores the topic, since one outage may stop thousands. It also ignores words with digits, such as ports and ids.
func outageCause(err error) logCause {
	if err == nil {
		return logCause{}
	}
	words := slices.DeleteFunc(strings.Fields(reason(err)), func(word string) bool { return strings.ContainsAny(word, "0123456789") })
	return logCause{outage: strings.Join(words, " ")}
}
