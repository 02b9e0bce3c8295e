package nats

import (
	"sync"
	"time"
)

// longestAbsence is how long a source may go without a pull and still count as present. It covers an election or a takeover.
const longestAbsence = 15 * time.Second

// presence records whether the consumer has kept up with its messages. If it has, the messages that the stream has
// dropped were for other subjects, and are no loss. The server cannot say which subjects they had.
type presence struct {
	mu    sync.Mutex
	until time.Time
}

// begin notes that no message waits for the consumer.
func (p *presence) begin() { p.beginAt(time.Now()) }

// beginAt notes that no message has waited at t. A mend may have taken minutes since.
func (p *presence) beginAt(t time.Time) { p.set(t.Add(longestAbsence)) }

// end notes that messages may have to wait.
func (p *presence) end() { p.set(time.Time{}) }

// extend notes that the consumer still pulls.
func (p *presence) extend() {
	if p.unbroken() {
		p.begin()
	}
}

func (p *presence) unbroken() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.until)
}

func (p *presence) set(until time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until = until
}
