package nats

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/receive"
)

// A durable that gains a subject does not go back for its messages. This file reads them from the stream.
//
// The source never edits the filter itself. Old and new instances of a rolling deploy would undo each other's
// edits, and an interest stream deletes a subject's messages when the subject leaves the filter.

// hasSubjects reports whether the durable has the subjects that the source names, if it names any.
func (r *reader) hasSubjects() bool {
	return len(r.Subjects) == 0 || slices.Equal(r.filters, r.Subjects)
}

func (r *reader) wrongFilter() error {
	return fmt.Errorf("%v has the subjects %s and not %s: change its filter (nats consumer edit), or name another durable. %s",
		r.durable, strings.Join(r.filters, ","), strings.Join(r.Subjects, ","), newDurableCost)
}

// fitsFilter reports whether the durable has chosen a sorted batch by the filter of the last look.
func (r *reader) fitsFilter(ctx context.Context, batch []*message) (bool, error) {
	if slices.ContainsFunc(batch, func(m *message) bool { return !takes(r.filters, m.Subject) }) {
		return false, nil
	}
	if absent(batch, r.at.seq, batch[len(batch)-1].seq) == 0 {
		return true, nil
	}
	info, err := r.info(ctx)
	if err != nil || !slices.Equal(filters(&info.Config), r.filters) {
		return false, err
	}
	if time.Since(r.checked) < trustFor {
		return true, nil
	}
	next, err := r.after(ctx, r.at.seq, r.filters, heads{}) // the filter may have changed, and changed back
	return next == nil || next.seq >= batch[0].seq, err
}

// owedByGain returns at most how many messages the durable has passed before it had their subjects.
func (r *reader) owedByGain(v view) uint64 {
	if r.ledger.widens(r.filters) {
		return minus(v.last, v.gone)
	}
	_, from := r.ledger.lagging(r.filters, max(r.ledger.lines[origin].seq, v.gone), r.at.seq)
	return r.at.seq - from + minus(min(r.at.direct, v.last), r.at.seq)
}

// adoptFilter stores the messages up to the position that a changed filter adds. It then tags the position with that filter.
func (r *reader) adoptFilter(ctx, link context.Context, v view) error {
	l := r.ledger
	if l.hasFilter(r.filters, r.at) {
		return nil
	}
	if err := r.readGained(ctx, link, v); err != nil {
		return err
	}
	to := r.at
	to.tag = tagOf(r.filters)
	if l.widens(r.filters) {
		// The server does not say how far the durable has looked. It cannot have passed a message of an old subject.
		next, err := r.after(link, max(to.seq, v.Delivered.Stream), l.kept(r.filters), heads{})
		if err != nil {
			return err
		}
		end := v.last
		if next != nil {
			end = min(end, next.seq-1)
		}
		to.direct = max(to.direct, to.seq, end)
	}
	l.setFilter(r.filters, to.seq)
	if err := l.save(ctx, nil, r.move(r.at.offset(), to)); err != nil {
		return err
	}
	r.at = to
	r.owed.Store(minus(max(v.acked(), min(to.direct, v.last)), max(to.seq, v.gone)))
	return nil
}

// readGained stores the filter's messages between the consumer's origin and its position that the ledger lacks.
func (r *reader) readGained(ctx, link context.Context, v view) error {
	l, first := r.ledger, r.ledger.lines[origin]
	if subjects, _ := l.lagging(r.filters, v.gone, r.at.seq); len(subjects) == 0 {
		return nil
	}
	start, err := r.seqAt(link, r.startAt)
	if err != nil {
		return err
	}
	low := max(minus(start, 1), v.gone)
	if first.tag == unsure {
		if err := r.reportBeforeOrigin(link, low, first.seq); err != nil {
			return err
		}
	}
	subjects, from := l.lagging(r.filters, max(low, first.seq), r.at.seq)
	if len(subjects) == 0 {
		return nil
	}
	r.Logger.InfoContext(ctx, "receiver reads the earlier messages of added subjects", "stream", r.Stream, "subjects", strings.Join(subjects, ","))
	var batch []*message
	for scan := r.scan(subjects, from, r.at.seq, nil); ; {
		var deliveries []receive.Delivery
		for _, m := range batch {
			if m.seq > l.stored(m.Subject) {
				deliveries = append(deliveries, m.delivery(r.Stream))
			}
			from = m.seq
		}
		for _, subject := range subjects { // the first round creates the lines
			l.lines[subject] = line{seq: max(from, l.lines[subject].seq)}
		}
		if err := l.save(ctx, deliveries); err != nil || scan.done() {
			return err
		}
		r.owed.Store(minus(v.last, from))
		r.presence.end() // the stream may overtake a long read
		batch, err = scan.next(link)
		if err != nil {
			return err
		}
		if _, err := r.info(link); err != nil { // a new stream has other messages at these sequences
			return err
		}
	}
}

// reportBeforeOrigin reports a loss if the stream has messages after low and up to end that the ledger lacks.
func (r *reader) reportBeforeOrigin(ctx context.Context, low, end uint64) error {
	subjects, from := r.ledger.lagging(r.filters, low, end)
	for scan := r.scan(subjects, from, end, nil); !scan.done(); {
		batch, err := scan.next(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(batch, func(m *message) bool { return m.seq > r.ledger.stored(m.Subject) }) {
			return r.reportPassed(ctx, subjects, from, end)
		}
	}
	return nil
}
