package prove

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench"
)

// relayProcess starts this program as a relay that discards messages. It passes the DSN in the
// environment, to keep it out of the process list.
func relayProcess(dsn string) func(ctx context.Context, prefix string, lanes int) (bench.Process, error) {
	return func(ctx context.Context, prefix string, lanes int) (bench.Process, error) {
		program, err := os.Executable()
		if err != nil {
			return bench.Process{}, err
		}
		ctx, cancel := context.WithCancel(ctx)
		c := exec.CommandContext(ctx, program, "relay", "--publish", "discard:", "--prefix", prefix, "--lanes", strconv.Itoa(lanes), //nolint:gosec // it is this program
			"--batch", "1000", "--retention", "0", "--poll-max", bench.PollMax.String(), "--log-level", "debug")
		c.Env = append(os.Environ(), "OUTBOX_DSN="+dsn)
		polled := make(chan struct{})
		said := relayLog{polled: polled}
		c.Stderr = &said
		c.Cancel = func() error { return c.Process.Signal(os.Interrupt) }
		c.WaitDelay = 10 * time.Second
		if err := c.Start(); err != nil {
			cancel()
			return bench.Process{}, err
		}
		ended := make(chan error, 1)
		go func() {
			_ = c.Wait()
			if ctx.Err() == nil { // we did not stop it
				ended <- fmt.Errorf("a relay's process ended by itself (%v): %s", c.ProcessState, said.last)
			}
			close(ended)
		}()
		return bench.Process{Polled: polled, Ended: ended, Stop: func() {
			cancel()
			for range ended { //nolint:revive // waits for the process
			}
		}}, nil
	}
}

// relayLog watches a relay's debug log, which has a few lines per batch.
type relayLog struct {
	polled chan<- struct{} // closed and set to nil at the first poll
	last   []byte          // the tail of the log
}

// Write implements [io.Writer].
func (l *relayLog) Write(p []byte) (int, error) {
	const enough = 4 << 10
	l.last = append(l.last, p...)
	if l.polled != nil && bytes.Contains(l.last, []byte("msg=polled")) {
		close(l.polled)
		l.polled = nil
	}
	if over := len(l.last) - enough; over > 0 {
		l.last = append(l.last[:0], l.last[over:]...)
	}
	return len(p), nil
}
