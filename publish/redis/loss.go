package redis

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// restart reports that the group has vanished, and returns where it must begin.
func (g *group) restart(ctx context.Context, past receive.Past) (time.Time, error) {
	resume := past.Resume
	const year2000 = "946684800000"
	timed, err := g.do(ctx, 1, "xrange", g.stream, year2000, "+", "count", 1)
	if err != nil {
		return resume, err
	}
	vanished := loss.Vanished(g.stream, g.String(), past)
	if len(list(timed)) == 0 { // the stream is empty, or its producers number the entries themselves
		vanished.Reason = fmt.Sprintf("the %v has vanished, perhaps with its stream. The receiver goes on from the oldest entry, "+
			"and handles again any that the inbox has forgotten", g)
		resume = time.Time{}
	}
	return slices.MaxFunc([]time.Time{g.start, resume}, time.Time.Compare), g.memory.Lost(ctx, vanished)
}

// checkTrimmed reports the entries that were trimmed before any instance read them. Redis counts them since version 7.
// The stream is asked first. The group only moves on meanwhile, so the result is never too high.
func (g *group) checkTrimmed(ctx context.Context) error {
	answer, err := g.do(ctx, 2, "xinfo", "stream", g.stream)
	if err != nil {
		return g.overlook(err)
	}
	group, err := g.info(ctx)
	if group == nil {
		return g.overlook(err)
	}
	stream := fields(answer)
	added, counts := stream["entries-added"].(int64)
	length, _ := stream["length"].(int64)
	read, known := group["entries-read"].(int64)
	at, removed := group["last-delivered-id"], added-length
	switch {
	case !counts, !known && g.start.After(time.Now()):
		return nil
	case !known && compareIDs(at, stream["last-generated-id"]) >= 0: // the group has not read yet, and is at the end
		read = added
	case length > 0 && compareIDs(at, element(stream["first-entry"], 0)) >= 0, known && read >= removed, removed == 0:
		return nil
	case known:
		err, read = g.lose(ctx, fmt.Sprint("after ", at, " ", removed), removed-read, fmt.Sprint("before the receiver read them, after the id ", at)), removed
	case isStart(at): // what is gone may be older than the group
		read = removed
	default: // Redis has lost count
		err, read = g.lose(ctx, fmt.Sprint("after ", at, " ", removed), 0, fmt.Sprint("up to the group's position, the id ", at, ", and perhaps beyond it")), removed
	}
	if err != nil {
		return err
	}
	// Redis does not count for a new group, and Redis 7 does not skip trimmed entries in its count. If another instance
	// has read meanwhile, this repeats its entries.
	_, err = g.do(ctx, 2, "xgroup", "setid", g.stream, g.name, at, "entriesread", read)
	return g.overlook(err)
}

// lose reports n entries that are gone.
func (g *group) lose(ctx context.Context, id string, n int64, when string) error {
	return g.memory.Lost(ctx, receive.Loss{
		ID: g.name + " " + id, Topic: g.stream, Messages: n,
		Reason: "entries were trimmed or deleted " + when + ": keep enough entries for the consumer's longest outage",
	})
}

// checkAhead reports if the group's last entry is acknowledged, recent and not stored, as after a restore of the database.
func (g *group) checkAhead(ctx context.Context, recent time.Time) error {
	group, err := g.info(ctx)
	at, _ := group["last-delivered-id"].(string)
	if compareIDs(at, recent.UnixMilli()) <= 0 || group["pending"] != int64(0) {
		return g.overlook(err)
	}
	last, err := g.fetch(ctx, []string{at})
	if len(last) == 0 {
		return g.overlook(err)
	}
	if has, err := g.memory.Has(ctx, new(last[0].delivery(g.stream))); has || err != nil {
		return err
	}
	return g.memory.Lost(ctx, receive.Loss{
		ID: g.name + " ahead " + at, Topic: g.stream,
		Reason: fmt.Sprintf("the %v has passed entries that are not stored, as after a restore of the database: move it back with XGROUP SETID", g),
	})
}

// checkShared reports if another consumer has used the group since a time.
func (g *group) checkShared(ctx context.Context, since time.Time) error {
	now := time.Now()
	answer, err := g.do(ctx, 2, "xinfo", "consumers", g.stream, g.name)
	for _, consumer := range list(answer) {
		info := fields(consumer)
		idle, _ := info["idle"].(int64)
		if name := info["name"]; name != g.member && name != anonymous && now.Add(-time.Duration(idle)*time.Millisecond).After(since) {
			return g.memory.Lost(ctx, loss.Shared(g.stream, g.String()))
		}
	}
	return g.overlook(err)
}

// overlook drops the server's refusal of a check, because reading goes on without it.
func (g *group) overlook(err error) error {
	if code(err) == "NOPERM" {
		g.blind(err)
	}
	if code(err) != "" {
		return nil
	}
	return err
}

// isStart reports whether a group is still at the id that a source has created it with.
func isStart(id any) bool {
	return id == "0-0" || strings.HasSuffix(fmt.Sprint(id), fmt.Sprint("-", uint64(math.MaxUint64)))
}

// compareIDs orders two ids of entries.
func compareIDs(a, b any) int {
	aMS, aSeq := splitID(a)
	bMS, bSeq := splitID(b)
	return cmp.Or(cmp.Compare(aMS, bMS), cmp.Compare(aSeq, bSeq))
}

// splitID returns an id's time in Unix milliseconds, and its number within that time.
func splitID(id any) (ms, seq uint64) {
	first, second, _ := strings.Cut(fmt.Sprint(id), "-")
	ms, _ = strconv.ParseUint(first, 10, 64)
	seq, _ = strconv.ParseUint(second, 10, 64)
	return ms, seq
}
