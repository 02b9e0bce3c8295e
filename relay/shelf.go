package relay

import (
	"cmp"
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/relay/internal/gate"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file moves the messages that an operator's rule keeps back out of the way, and brings them back. The rule is
// a pause, or a pace: a rate limit that gives one token per try. Such a message is parked on the rule's shelf,
// a range of due times in the far future. To unshelve it is to make it due, so that a read finds it.
// The backlogs of noisy tenants have shelves too; see backlog.go.
//
// A message waits on its shelf while:
//
//   - the shelf is closed, because its messages are paused (unshelveLane);
//   - no relay serves its lane (unshelveLane);
//   - reads are about to take it from there (readsInPlace);
//   - it is a noisy tenant's, and retries are waiting (portion);
//   - its pace has no spare token (unshelveSize); or
//   - its lane is busy with the last unshelved messages, is being handed over, or meets failures (mayUnshelve).

// tokenWait is how long a message waits in its window for a token of its pace.
const tokenWait = time.Second

// unshelver is the state of a hold's shelves.
type unshelver struct {
	stock stock
	state unshelveState
	last  unshelving
}

// stock says what a lane has on open shelves. With any stock, the lane is not released as idle.
type stock uint8

const (
	stockNone    stock = iota
	stockPaced         // the messages wait for tokens, so another relay could not send them sooner
	stockBacklog       // some need no token, so they count toward the lane's turn
)

// unshelveState says how far the last unshelved messages have come.
type unshelveState uint8

const (
	// unshelveIdle allows the lane to unshelve more.
	unshelveIdle unshelveState = iota
	// unshelveRunning means that the statement is under way.
	unshelveRunning
	// unshelveUnread means that the messages are due, and no read of due messages has begun since.
	unshelveUnread
)

// unshelving describes one time that a lane took messages off a shelf.
type unshelving struct {
	shelf   int
	began   time.Time
	rows    int  // the messages that are on their way to the window
	expired int  // the parked messages that have expired since
	untried bool // no retry was tried since
}

// beginRead and endRead record a read of due messages.
func (u *unshelver) beginRead() {
	if u.state == unshelveUnread {
		u.state = unshelveIdle
	}
}

func (u *unshelver) endRead() { u.last.rows = 0 }

// noteRetry records that a parked message has got a call.
func (u *unshelver) noteRetry() { u.last.untried = false }

// noteExpiry records that a parked message has expired.
func (u *unshelver) noteExpiry() { u.last.expired++ }

// mustShelve reports whether a rule keeps a message back, and it cannot wait in its window.
func (d *driver) mustShelve(h *hold, it *window.Item) bool {
	switch {
	case it.Gate.Paused():
		return true
	case it.Gate.Allows(it.Parked()) != 0: // it has a token, or needs none
		return false
	case h.reader.ready.hasBacklog(): // other messages need its place
		return true
	case it.Parked() && h.reader.mode == modeStarved: // reads skip its key's newer rows, and find nothing else
		return true
	default:
		return d.reachedOrSetTimer(it.Read.Add(tokenWait))
	}
}

// shelve parks a message on a shelf. That spends no attempt.
func (d *driver) shelve(h *hold, it *window.Item, shelf int) {
	it.Shelf = shelf
	it.Delay = control.ShelfDelay(it.Shelf, d.relay.clock.now())
	h.window.Finish(it, window.Shelved)
}

// unshelveLane takes messages off the first open shelf that allows it. It also brings the lane's stock up to date.
func (d *driver) unshelveLane(h *hold) {
	u := &h.unshelver
	u.stock = stockNone
	if h.closed() || d.ending {
		return // the lane's next owner goes on
	}
	for _, shelf := range d.relay.shelves.byLane[h.lease.Lane] {
		if d.relay.gates.Closed(shelf) {
			continue
		}
		pace := d.relay.gates.Pace(shelf)
		if pace == nil { // the rule has ended, or is a backlog's
			u.stock = stockBacklog
		} else {
			u.stock = max(u.stock, stockPaced)
			pace.Wanted = true // so the relay books tokens
		}
		n := u.unshelveSize(d.loop, shelf, pace, d.relay.batch.Rows)
		if b, ok := d.relay.gates.Backlog(shelf); ok {
			n = min(n, d.portion(h, shelf, b))
		}
		if n == 0 || !d.mayUnshelve(h) || d.readsInPlace(h, shelf) {
			continue
		}
		d.unshelve(h, shelf, n)
		if pace != nil {
			pace.Promised += n // so no other message takes their tokens
		}
	}
}

// readsInPlace reports whether the lane is about to read a shelf, which then needs no unshelving. Reads take
// its messages last, so a batch is still unshelved once a second.
func (d *driver) readsInPlace(h *hold, shelf int) bool {
	read := d.relay.shelves.toRead(h)
	willRead := h.reader.due.hasBacklog() || d.wantsDue(h)
	if !read.Valid || read.V != shelf || !willRead {
		return false
	}
	since := cmp.Or(h.unshelver.last.began, h.claimedAt)
	return !d.reachedOrSetTimer(since.Add(tokenWait))
}

// unshelveSize returns how many messages to take off a shelf: a batch, or as many as its pace has spare tokens.
func (u *unshelver) unshelveSize(l *loop, shelf int, pace *gate.Pace, batch int) int {
	if pace == nil {
		return batch
	}
	return min(batch, max(pace.Spare(), u.likelyExpired(l, shelf, pace)))
}

// likelyExpired returns how many messages to take off a paced shelf without tokens, since expired ones need none.
func (u *unshelver) likelyExpired(l *loop, shelf int, p *gate.Pace) int {
	last := &u.last
	if last.shelf == shelf && last.expired > 0 {
		return 2 * last.expired // while the lane's messages expire, it takes twice as many each time
	}
	if p.Expired.After(last.began) && l.reachedOrSetTimer(last.began.Add(tokenWait)) {
		return 1 // messages of other lanes expire, so it checks once a second
	}
	return 0
}

// mayUnshelve reports whether a lane may take more messages off a shelf now.
func (d *driver) mayUnshelve(h *hold) bool {
	last := &h.unshelver.last
	noProgress := last.untried && last.expired == 0
	switch {
	case !h.leased(): // its claim is under way
		return false
	case h.unshelver.state != unshelveIdle, h.reader.running(): // the last messages may not be in the window yet
		return false
	case d.turns.over(h): // it is about to be handed to another relay
		return false
	case !d.reachedOrSetTimer(h.lane.backoffUntil): // its last read has failed
		return false
	case noProgress && len(h.lane.hidden) > 0: // its reads skip a failing class, so more would only pile up: try once a second
		return d.reachedOrSetTimer(last.began.Add(tokenWait))
	default:
		return true
	}
}

// unshelve makes up to n messages of a shelf due.
func (d *driver) unshelve(h *hold, shelf, n int) {
	r := d.relay
	u := &h.unshelver
	u.state = unshelveRunning
	u.last = unshelving{shelf: shelf, rows: n, began: d.now, untried: true}
	var moved int
	var leased, more bool
	d.query(h.publishing, "unshelve", func(ctx context.Context) error {
		// Do tries again with a lower limit if the server refuses so many rows.
		return r.surfaces.Do(ctx, r.engine, n, func(limit int) (err error) {
			moved, leased, err = r.engine.Unshelve(ctx, r.db, h.lease, shelf, limit)
			more = moved == limit
			return err
		})
	}, func(err error) {
		u.state = unshelveIdle
		u.last.rows = moved
		switch {
		case err != nil: // it may have taken effect
			h.readUnshelved(d.now.Add(tokenWait))
			return
		case !leased:
			d.lose(h)
		case moved > 0:
			h.readUnshelved(d.now)
			h.active = d.now
		}
		r.shelves.served(h.lease.Lane, shelf, more)
	})
}

// readUnshelved asks for a read of due messages at the given time.
func (h *hold) readUnshelved(at time.Time) {
	h.unshelver.state = unshelveUnread
	h.reader.due.signal()
	h.lane.dueAt = at
}
