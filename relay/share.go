package relay

// This file shares the lanes among relays. A hold is a lane that this relay has claimed.
//
// A free lane with messages waits for a claim while:
//
//   - every worker has a lane with a backlog, the whole outbox is paused, or the broker is unreachable (claimOffers);
//   - it backs off, or all of the relay's calls hang (mayClaim); or
//   - another relay would serve it better (leavesToOthers).

// claimOffers claims the lanes that the last poll found, as long as fewer than Config.Workers held lanes have a backlog.
// A crowded relay claims more.
func (d *driver) claimOffers() {
	workers := 0
	for _, h := range d.holds {
		// A lane that is kept beyond its turn only waits for its calls, so it does not count as a worker.
		if h.turn.behind() && !d.turns.behindForTurn(h) {
			workers++
		}
	}
	stopped := d.relay.controls.allPaused.Load() || d.cutOff()
	most := d.cfg.Workers
	crowded := len(d.polls.offers) > 0 && d.crowded()
	if crowded {
		most = max(most, crowdedLanes)
	}
	left := d.polls.offers[:0]
	for _, c := range d.polls.offers {
		if workers >= most || stopped || !d.turns.mayClaim(&d.relay.lanes[c.Lane], crowded) {
			left = append(left, c)
			continue
		}
		workers++
		d.claim(c)
	}
	d.polls.offers = left
}

// crowdedLanes replaces a lower Config.Workers while the relay is crowded. More lanes would leave each a tiny window.
const crowdedLanes = 16

// crowded reports whether one handler's backlog occupies the relay. It then has calls to spare for the other types, in any lane.
// With tenants, any backlog counts.
func (d *driver) crowded() bool {
	if d.relay.tenants != nil {
		return true
	}
	for _, h := range d.holds {
		for _, q := range h.window.Queues() {
			if q.Len() > 0 && q.Flow.Class.IsHandler() && h.lane.crowdedBy(q.Flow, d.now) {
				return d.relay.classes.Several()
			}
		}
	}
	return false
}

// handOver closes the lanes that have had their turn, and releases those that are closed or idle.
func (d *driver) handOver() {
	for _, h := range d.holds {
		if !h.leased() {
			continue
		}
		if d.shouldClose(h) {
			h.close()
			d.stepAgain()
		}
		d.turns.timeBacklog(h)
		if d.shouldRelease(h) {
			d.delayNextClaim(h)
			d.release(h)
		}
	}
}

// shouldClose reports whether the broker is unreachable, or a lane has had its turn and has no read or call to wait for.
func (d *driver) shouldClose(h *hold) bool {
	switch {
	case h.closed():
		return false
	case d.cutOff():
		return true
	case h.reader.running(), len(h.calls) > 0:
		return false
	default:
		return d.turns.over(h) && !d.turns.finishesBatch(h)
	}
}

// shouldRelease reports whether to release a lane now.
func (d *driver) shouldRelease(h *hold) bool {
	switch {
	case h.busy(): // a query is due or under way, or messages are in its window or on an open shelf
		return false
	case h.closed(), d.ending, d.cfg.UntilEmpty, !d.keepsEmptied(h):
		return true
	default:
		return d.reachedOrSetTimer(h.active.Add(d.cfg.keepIdle()))
	}
}

// delayNextClaim keeps the relay from claiming a lane right after its release, if that would not help.
func (d *driver) delayNextClaim(h *hold) {
	didNothing := !h.reader.hadRows() && h.active.IsZero()
	switch {
	case d.turns.failsIn(h) && !d.turns.alone():
		h.lane.yieldUntil = d.turns.yieldEnd(h)
	case didNothing && !h.lane.inBackoff(d.now):
		// The poll saw work that cannot be done yet, such as a scheduled message that
		// waits for an open transaction.
		d.backOff(h.lane, d.cfg.PollMax)
	}
}
