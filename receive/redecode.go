package receive

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
	"github.com/outbox-suite/outbox/internal/operators/keyorder"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// Only a receiver has the settings that give an undecodable message, or letter, its id and key. So a relay leaves a
// requeued one among the retries. A round tries all letters in the order of their arrival, so that none passes another.

// decodeAgain names the operation in errors.
const decodeAgain = "decode messages again"

// longestRound ends a round whose database does not answer. The next one goes on where it has stopped.
const longestRound = 10 * time.Minute

// redecoding decides when a round is due.
type redecoding struct {
	turn chan struct{} // held during a round
	// The settings may be new, so a run has a round at its start. It has another before its first store, because the instance
	// that it replaces may have kept reading until then.
	atStart, beforeStore atomic.Bool
	failures             int // of the round before the first store, while the database has answered
}

// mostFailures keeps a round that cannot succeed, as under a statement timeout, from stopping the consumer.
const mostFailures = 3

func (d *redecoding) arm() {
	d.atStart.Store(true)
	d.beforeStore.Store(true)
}

// inTurn calls do while no round runs.
func (d *redecoding) inTurn(ctx context.Context, do func() error) error {
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// redecodeFirst runs the round that must precede a run's first store.
func (r *Receiver) redecodeFirst(ctx context.Context) error {
	due := &r.redecoding.beforeStore
	if !due.Load() {
		return nil
	}
	return r.redecoding.inTurn(ctx, func() error {
		if !due.Load() {
			return nil
		}
		brief, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		stats, err := r.outbox.Store().Stats(brief, r.outbox.DB(), 1)
		if err != nil {
			return r.wrap(decodeAgain, err)
		}
		if mayHaveLetters(stats) {
			err = r.redecode(ctx)
		}
		if err != nil && ctx.Err() == nil {
			r.redecoding.failures++
		}
		switch {
		case err == nil:
		case r.redecoding.failures < mostFailures:
			return r.wrap(decodeAgain, err)
		default: // the letters stay dead, and the rule guards their keys
			r.log.WarnContext(ctx, "receiver cannot decode its dead letters again, and reads on", "error", r.wrap(decodeAgain, err))
		}
		r.redecoding.failures = 0
		due.Store(false)
		return nil
	})
}

// redecodeIfDue runs a round at the start, and after an operator's requeue or edit.
func (r *Receiver) redecodeIfDue(ctx context.Context, stats outbox.Stats) (err error) {
	due := r.redecoding.atStart.Load() && mayHaveLetters(stats)
	if !due && stats.Retry > 0 {
		due, err = r.awaitRequeue(ctx)
	}
	if due && err == nil {
		err = r.redecoding.inTurn(ctx, func() error { return r.redecode(ctx) })
	}
	if err == nil {
		r.redecoding.atStart.Store(false)
	}
	return r.wrap(decodeAgain, err)
}

func mayHaveLetters(s outbox.Stats) bool { return s.Ready+s.Retry+s.Shelved+s.Dead > 0 }

// awaitRequeue reports whether letters were requeued, once their number has stopped growing. A requeue changes one lane after another.
func (r *Receiver) awaitRequeue(ctx context.Context) (bool, error) {
	for seen := 0; ; {
		ids, err := lookout.Requeued(ctx, r.outbox, r.outbox.DB(), timeout)
		if err != nil || len(ids) <= seen {
			return len(ids) > 0, err
		}
		seen = len(ids)
	}
}

// A round decodes letters again.
type round struct {
	r      *Receiver
	source *selection.Source
	// recorded is the time since which the outbox has every handled message. An older letter's key may have gone on unseen.
	recorded int64
	keys     map[int64]bool // the keys that the round has searched for newer messages
	ahead    keyorder.Ahead[int64]

	decoded, passed int
	toBury          [][16]byte // the requeued letters that are passed
}

// A letter is an undecodable message, with what a round has decoded from it.
type letter struct {
	*outbox.Parked
	decoded []message
	claim
}

// A claim is what decides whether a letter's result may be stored.
type claim struct {
	id       [16]byte
	arrival  frozen.Arrival
	requeued bool
	decodes  bool
	ordered  bool // the result has a key, and must not go behind a newer message
	key      int64
}

// redecode runs a round. It replaces each letter that decodes now, unless its key has gone on. A requeued one that still
// does not decode is replaced by a letter with the new reason.
//
// It looks twice, so that it holds the receivers only if it has something to store.
func (r *Receiver) redecode(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, longestRound)
	defer cancel()
	n := &round{r: r, source: selection.New(r.engine, r.outbox.DB(), r.outbox.Tables().Lanes), keys: make(map[int64]bool), ahead: make(keyorder.Ahead[int64])}
	claims, err := n.survey(ctx)
	if err == nil && len(claims) > 0 {
		err = n.settle(ctx, claims)
	}
	if err == nil {
		err = n.source.MakeDue(ctx, n.toBury)
	}
	if n.decoded > 0 && err == nil {
		r.log.InfoContext(ctx, "receiver has decoded messages again", "messages", n.decoded)
	}
	if n.passed > 0 {
		r.log.WarnContext(ctx, "receiver can decode dead letters now, but their keys have gone on, or may have",
			"messages", n.passed, "remedy", "discard them, or requeue them with --reorder")
	}
	return err
}

// survey returns the claims of the letters that decode now or were requeued, in the order of their arrival.
func (n *round) survey(ctx context.Context) (claims []claim, _ error) {
	arrivals := make(map[[16]byte]int64)
	err := n.source.Undecodable(ctx, func(row *selection.Row) {
		if !row.Letter.Passed {
			arrivals[row.ID] = row.Arrival.Or(row.Seq, row.Created).Seq
		} else if row.State == outbox.Retry {
			n.toBury = append(n.toBury, row.ID)
		}
	})
	if err != nil {
		return nil, err
	}
	ids := slices.SortedFunc(maps.Keys(arrivals), func(a, b [16]byte) int { return cmp.Compare(arrivals[a], arrivals[b]) })
	err = n.decode(ctx, ids, func(letters []letter) error {
		for i := range letters {
			claims = append(claims, letters[i].claim)
		}
		return nil
	})
	return claims, err
}

// decode passes those letters of the ids to visit that decode now or were requeued, a few at a time.
func (n *round) decode(ctx context.Context, ids [][16]byte, visit func([]letter) error) error {
	return n.source.Waiting(ctx, ids, func(list []*outbox.Parked) error {
		var letters []letter
		for _, m := range list {
			var headers map[string]string
			if json.Unmarshal([]byte(m.Headers), &headers) != nil || !frozen.Redecodes(headers) {
				continue
			}
			if l := n.r.letterOf(m, headers); l.decodes || l.requeued {
				letters = append(letters, l)
			}
		}
		return visit(letters)
	})
}

// letterOf decodes a letter. Every instance gets the same ids.
func (r *Receiver) letterOf(m *outbox.Parked, headers map[string]string) letter {
	frozen.DecodeParked(m)
	l := letter{Parked: m, decoded: r.decode(unmarshalDelivery(m, headers), uuid.NewSHA1(m.ID, []byte("again")))}
	result := &l.decoded[0]
	l.claim = claim{
		id: m.ID, arrival: frozen.ReadArrival(headers).Or(m.Seq, m.CreatedAt.UnixMicro()), requeued: m.State == outbox.Retry,
		decodes: result.Type != frozen.UndecodableType, key: dialect.KeyHash(result.Key),
	}
	l.ordered = l.decodes && (result.Key != "" || result.EmptyKey) && headers[frozen.OrderHeader] != frozen.AnyOrder
	addIfRoom(l.decoded, frozen.ArrivalHeader, l.arrival.String())
	addIfRoom(l.decoded, frozen.EditedHeader, headers[frozen.EditedHeader])
	return l
}

// settle acts on the claims.
func (n *round) settle(ctx context.Context, claims []claim) (err error) {
	if n.recorded, err = n.source.RecordedSince(ctx); err != nil {
		return err
	}
	since := int64(math.MaxInt64)
	ids, doubtful := make([][16]byte, len(claims)), make(map[int64]bool)
	for i, c := range claims {
		switch ids[i] = c.id; {
		case !c.ordered:
		case c.arrival.At < n.recorded || doubtful[c.key]: // its later letters stay too, so that an operator can send all in order
			doubtful[c.key] = true
		default:
			n.keys[c.key], since = true, min(since, c.arrival.At)
		}
	}
	keys := slices.Collect(maps.Keys(n.keys))
	next, err := n.source.NoteAhead(ctx, n.ahead, keys, since)
	if err != nil {
		return err
	}
	var h *hold.Hold
	if slices.ContainsFunc(claims, n.allows) {
		n.r.log.InfoContext(ctx, "receiver decodes dead letters again, and all instances wait for that", "messages", len(claims))
		if h, err = hold.Take(ctx, n.r.outbox, n.r.gate); err != nil {
			return err
		}
		defer h.Release(ctx)
		if _, err := n.source.NoteAhead(ctx, n.ahead, keys, next); err != nil {
			return err
		}
	}
	return n.decode(ctx, ids, func(letters []letter) error { return n.settleSome(ctx, h, letters) })
}

// allows applies the rule of package keyorder.
func (n *round) allows(c claim) bool {
	return !c.ordered || c.arrival.At >= n.recorded && n.keys[c.key] && !n.ahead.Passed(c.key, c.arrival.Seq)
}

// settleSome replaces the letters that the rule allows, and marks the others if an operator waits for them.
func (n *round) settleSome(ctx context.Context, h *hold.Hold, letters []letter) error {
	var refused []uuid.UUID
	for i := range letters {
		if l := &letters[i]; !n.allows(l.claim) {
			refused = append(refused, l.decoded[0].ID)
		}
	}
	stored, err := n.r.inInbox(ctx, refused) // then nothing is left to put in order
	if err != nil {
		return err
	}
	var messages []message
	var replaced, passed []*outbox.Parked
	results := make(map[[16]byte]uuid.UUID)
	for i := range letters {
		l := &letters[i]
		switch allowed := n.allows(l.claim); {
		case allowed && h == nil: // it has changed since the survey, so the next round takes it
		case allowed:
			if messages = append(messages, l.decoded...); l.decodes {
				n.decoded++
			}
			fallthrough
		case stored[l.decoded[0].ID]:
			replaced, results[l.ID] = append(replaced, l.Parked), l.decoded[0].ID
		case l.requeued:
			passed, n.toBury = append(passed, l.Parked), append(n.toBury, l.ID)
			fallthrough
		default:
			n.passed++
		}
	}
	if messages, err = n.r.dropFormer(ctx, messages); err == nil && len(messages) > 0 {
		err = n.r.storeHeld(ctx, h, messages)
	}
	if err == nil {
		err = n.retire(ctx, replaced, results)
	}
	if err == nil {
		_, err = n.source.SetHeader(ctx, passed, frozen.OrderHeader, func(*outbox.Parked) string { return frozen.Passed })
	}
	return err
}

// retire discards letters, given the ids of what was decoded from them. It first names that in a header. A mark in the
// reason would not last, since a relay may overwrite that, and a receiver's grants allow no update after the discard.
func (n *round) retire(ctx context.Context, letters []*outbox.Parked, results map[[16]byte]uuid.UUID) error {
	if len(letters) == 0 {
		return nil
	}
	if _, err := n.source.SetHeader(ctx, letters, frozen.ReplacedHeader, func(m *outbox.Parked) string { return results[m.ID].String() }); err != nil {
		return err
	}
	old := outbox.Filter{States: []string{outbox.Ready, outbox.Retry, outbox.Shelved, outbox.Dead}}
	for _, m := range letters {
		old.IDs = append(old.IDs, m.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := n.r.outbox.Discard(ctx, old, 0)
	return err
}
