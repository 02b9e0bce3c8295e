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

	// checking is a lock that is held across queries. A wait for a mutex would stop the clock of testing/synctest.
	checking chan struct{}
	checked  []commit // oldest first
}

// A commit stands for one transaction, or for several in a row.
type commit struct {
	id          uuid.UUID // a message of the last one
	first, last time.Time
	sent        time.Time // when the oldest of their messages was created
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
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	w := &r.witness
	w.checking <- struct{}{}
	defer func() { <-w.checking }()
	w.mu.Lock()
	stopped := w.timer == nil
	w.mu.Unlock()
	if stopped { // no check may follow the last one
		return
	}
	_ = r.checkCommitsLocked(ctx) // the next check repeats it, and storing reports a database that fails
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Reset(reportEvery)
	}
}

// stopWatching checks the commits for the last time, even if ctx has ended.
func (r *Receiver) stopWatching(ctx context.Context) {
	w := &r.witness
	w.mu.Lock()
	timer := w.timer
	w.timer = nil
	w.mu.Unlock()
	if timer == nil {
		return
	}
	timer.Stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportEvery)
	defer cancel()
	if err := r.checkCommits(ctx); err != nil {
		r.log.WarnContext(ctx, "receiver stops, and cannot check that the database has kept its last commits", "error", err)
	}
}

// checkCommits records a loss if the database lacks any commit.
func (r *Receiver) checkCommits(ctx context.Context) error {
	w := &r.witness
	w.checking <- struct{}{}
	defer func() { <-w.checking }()
	return r.checkCommitsLocked(ctx)
}

// checkCommitsLocked is checkCommits for a caller that holds the lock checking.
func (r *Receiver) checkCommitsLocked(ctx context.Context) error {
	w := &r.witness
	w.checked = slices.DeleteFunc(w.checked, func(c commit) bool { return time.Since(c.last) > commitsKept })
	w.mu.Lock()
	all := slices.Concat(w.checked, w.fresh)
	w.mu.Unlock()
	fresh := len(all) - len(w.checked)

	_, gone, err := r.splitByInbox(ctx, all[max(0, len(w.checked)-newestCommits):])
	if err == nil && len(gone) > 0 {
		all, err = r.reportGone(ctx, all)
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

// splitByInbox splits commits into those that the inbox has, and the others.
func (r *Receiver) splitByInbox(ctx context.Context, commits []commit) (kept, gone []commit, _ error) {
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
			if found[c.id] {
				kept = append(kept, c)
			} else {
				gone = append(gone, c)
			}
		}
	}
	return kept, gone, nil
}

// reportGone records one loss for the commits that are gone. It returns the others, and the commit of the notice.
func (r *Receiver) reportGone(ctx context.Context, all []commit) ([]commit, error) {
	kept, gone, err := r.splitByInbox(ctx, all)
	if err != nil || len(gone) == 0 {
		return kept, err
	}
	span := gone[0]
	for _, c := range gone[1:] {
		span = span.join(c)
	}
	_, stored, err := r.outbox.Content(ctx, span.id, false)
	if stored { // somebody has purged the inbox early
		return kept, nil
	}
	if err != nil {
		return nil, err
	}
	loss, _ := r.dated(span.loss(gone[0] == all[0]))
	span.id, err = r.recordLoss(ctx, loss)
	if err != nil {
		return nil, err
	}
	r.report(ctx) // the database may have lost all reports too, and then shows no loss
	return append(kept, span), nil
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
