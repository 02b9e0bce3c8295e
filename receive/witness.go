package receive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

const (
	// commitsKept is how long a witness remembers a commit. An inbox remembers for at least seven days.
	commitsKept = 6 * 24 * time.Hour
	// maxCommits is how many checked commits a witness keeps apart. It merges older ones.
	maxCommits = 2000
	// newestCommits is how many commits a witness checks again. Concurrent commits may reach the log in another order.
	newestCommits = 16
)

// A witness notices that the database has lost commits whose messages no position brings back. It remembers one message of each
// commit, and looks for it in the inbox. A database loses only its newest commits, so those vouch for all earlier ones.
//
// A counter in each transaction would make concurrent requests wait for one row. The witness lives in memory, so a
// receiver that ends together with its database reports nothing.
type witness struct {
	mu    sync.Mutex
	fresh []commit    // not checked yet
	timer *time.Timer // the next check, or nil
	abort func()      // ends the timer's check, which may be mending
	// doubt keeps a receiver that can mend from storing, after a failure and until a check. Otherwise newer messages would pass
	// the lost ones. doubts counts the failures.
	doubt  error
	doubts int

	// checking is a lock that is held across queries. A wait for a mutex would stop the clock of testing/synctest.
	checking chan struct{}
	checked  []commit // oldest first
	// gone has the commits whose mend has begun. Some may be back in the inbox without the rest of their messages.
	gone []commit
}

// A commit stands for one transaction, or for several in a row.
type commit struct {
	id          uuid.UUID // a message of the last one
	first, last time.Time
	sent        time.Time // none of their messages was published before this
}

// join returns a commit that stands for c and a later one.
func (c commit) join(later commit) commit {
	later.first = earliest(c.first, later.first)
	later.sent = earliest(c.sent, later.sent)
	return later
}

// commitOf describes the transaction that has just stored the messages.
func commitOf(messages []outbox.Message) commit {
	now := time.Now()
	c := commit{id: messages[0].ID, first: now, last: now, sent: now}
	for i := range messages {
		sent, err := time.Parse(time.RFC3339Nano, messages[i].Headers["origintime"])
		if err == nil && sent.Before(c.sent) {
			c.sent = sent
		}
	}
	return c
}

// watchStored watches a transaction with messages from a source or a relay. A delayed or replayed message was created
// long before its publish, and must not stretch the span of a loss to before the consumer's start.
func (r *Receiver) watchStored(ctx context.Context, messages []outbox.Message) {
	c := commitOf(messages)
	switch s := r.State(); {
	case s.Source == "": // a relay settles them after this
		c.sent = c.first
	case !s.CaughtUp.IsZero(), passthrough.IsRecent(ctx):
		c.sent = latest(c.sent, s.JoinedAt)
	}
	r.watch(c) //nolint:contextcheck // the checks outlive the call
}

// suspect notes that the database has failed, and so may have gone back. Until the next check, stores return err.
func (r *Receiver) suspect(err error) {
	w := &r.witness
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil && len(r.cfg.Producers) > 0 {
		w.doubt = err
		w.doubts++
	}
}

// doubted returns an error while the receiver must not store.
func (w *witness) doubted() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.doubt
}

// watch remembers a commit, and starts the checks.
func (r *Receiver) watch(c commit) {
	w := &r.witness
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fresh = append(w.fresh, c)
	if w.timer != nil {
		return
	}
	alive := weak.Make(r) // the timer must not keep a receiver that nobody has closed
	w.timer = time.AfterFunc(reportEvery, func() {
		if r := alive.Value(); r != nil {
			r.keepWatching()
		}
	})
}

func (r *Receiver) keepWatching() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	w := &r.witness
	w.checking <- struct{}{}
	defer func() { <-w.checking }()
	w.mu.Lock()
	stopped, doubts := w.timer == nil, w.doubts
	w.abort = cancel
	w.mu.Unlock()
	if stopped { // no check may follow the last one
		return
	}
	if err := r.checkCommits(ctx, true); err != nil { // the next check repeats it, and storing reports a database that fails
		r.suspect(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.doubts == doubts {
		w.doubt = nil
	}
	if w.timer != nil {
		w.timer.Reset(reportEvery)
	}
}

// stopWatching checks the commits for the last time, even if ctx has ended. It records a loss that is not mended yet.
func (r *Receiver) stopWatching(ctx context.Context) {
	w := &r.witness
	w.mu.Lock()
	timer, abort := w.timer, w.abort
	w.timer, w.doubt = nil, nil
	w.mu.Unlock()
	if timer == nil {
		return
	}
	timer.Stop()
	if abort != nil {
		abort()
	}
	w.checking <- struct{}{}
	defer func() { <-w.checking }()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportEvery)
	defer cancel()
	if err := r.checkCommits(ctx, false); err != nil {
		r.log.WarnContext(ctx, "receiver stops, and cannot check that the database has kept its last commits", "error", err)
	}
}

// checkCommits reports a loss if the database lacks any commit. The caller holds the lock checking.
func (r *Receiver) checkCommits(ctx context.Context, mayMend bool) error {
	w := &r.witness
	w.checked = slices.DeleteFunc(w.checked, func(c commit) bool { return time.Since(c.last) > commitsKept })
	w.mu.Lock()
	all := slices.Concat(w.checked, w.fresh)
	w.mu.Unlock()
	fresh := len(all) - len(w.checked)

	_, gone, err := r.splitByInbox(ctx, all[max(0, len(w.checked)-newestCommits):], nil)
	if err == nil && len(gone)+len(w.gone) > 0 {
		all, err = r.reportGone(ctx, all, mayMend)
	}
	if err != nil {
		return r.storeError(ctx, "check the last commits", err)
	}
	w.checked = mergeOldest(all)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fresh = slices.Delete(w.fresh, 0, fresh)
	return nil
}

// splitByInbox splits commits into those that the inbox has, and the others. The unsure ones count among the others.
func (r *Receiver) splitByInbox(ctx context.Context, commits, unsure []commit) (kept, gone []commit, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for some := range slices.Chunk(commits, dialect.MaxList) {
		ids := make([]uuid.UUID, len(some))
		for i, c := range some {
			ids[i] = c.id
		}
		found, err := r.inInbox(ctx, ids)
		if err != nil {
			return nil, nil, err
		}
		for _, c := range some {
			if found[c.id] && !slices.Contains(unsure, c) {
				kept = append(kept, c)
			} else {
				gone = append(gone, c)
			}
		}
	}
	return kept, gone, nil
}

// reportGone reports one loss for the commits that are gone. It returns the others, and a commit that stands for the mend or the notice.
func (r *Receiver) reportGone(ctx context.Context, all []commit, mayMend bool) ([]commit, error) {
	w := &r.witness
	kept, gone, err := r.splitByInbox(ctx, all, w.gone)
	if err != nil || len(gone) == 0 {
		return kept, err
	}
	span := gone[0]
	for _, c := range gone[1:] {
		span = span.join(c)
	}
	if w.gone == nil {
		if stored, err := r.isStored(ctx, span.id); stored || err != nil { // somebody has purged the inbox early
			return kept, err
		}
	}
	r.report(ctx) // the database may have lost all reports too, and then shows neither the consumer's start nor a loss
	loss := span.loss(gone[0] == all[0])
	loss.Lasting = !mayMend
	w.gone = gone
	notice, err := r.lose(ctx, loss)
	if err == nil && notice == uuid.Nil {
		notice, err = r.checkMended(ctx, loss, gone)
	}
	if err != nil {
		return nil, err
	}
	w.gone = nil
	if notice == uuid.Nil {
		span.last = time.Now() // to lose the mend is a new loss
	} else {
		span.id = notice
	}
	r.report(ctx)
	return append(kept, span), nil
}

func (r *Receiver) isStored(ctx context.Context, id uuid.UUID) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, stored, err := r.outbox.Content(ctx, id, false)
	if stored {
		return true, nil
	}
	return false, err
}

// checkMended records the loss after all if a mend has not brought each commit back. It returns the notice's id, or zero.
func (r *Receiver) checkMended(ctx context.Context, loss Loss, commits []commit) (uuid.UUID, error) {
	_, left, err := r.splitByInbox(ctx, commits, nil)
	if err != nil || len(left) == 0 {
		return uuid.Nil, err
	}
	loss.Lasting, loss.unmended = true, "The logs of the consumer's producers lack some of the messages"
	return r.lose(ctx, loss)
}

// loss describes the loss of the commits. If they include the oldest that the witness knows, earlier ones may be gone too.
func (c commit) loss(oldest bool) Loss {
	text := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	reason := fmt.Sprintf("the database has lost what this receiver stored from %s to %s, as in a failover or a restore", text(c.first), text(c.last))
	if oldest {
		reason += ". The receiver knows no earlier commit, so the database may have gone back further"
	}
	return Loss{ID: fmt.Sprint("commits ", c.id, " ", c.last.UnixNano()), Since: c.sent, Reason: reason, maybeEarlier: oldest}
}

// mergeOldest merges the older commits in pairs, until at most [maxCommits] are left.
func mergeOldest(commits []commit) []commit {
	for len(commits) > maxCommits {
		pairs := len(commits) / 4
		for i := range pairs {
			commits[i] = commits[2*i].join(commits[2*i+1])
		}
		commits = slices.Delete(commits, pairs, 2*pairs)
	}
	return commits
}
