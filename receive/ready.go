package receive

import (
	"context"
	"errors"
)

// Ready returns nil if [Receiver.Run] runs, its source has connected, and nothing fails now. A source on standby
// and a full backlog count as ready. Ready does no I/O, so it may miss an outage of an idle receiver's database.
//
// You can call it at any time, and show its error: that has no secrets, addresses or message data.
func (r *Receiver) Ready(context.Context) error {
	switch s := r.State(); {
	case !s.Running:
		return errors.New("the receiver has not started: see the log")
	case s.Failure != "":
		return errors.New("the receiver fails: see the log")
	case !r.connected.Load():
		return errors.New("the receiver has not connected to its source yet")
	}
	return nil
}
