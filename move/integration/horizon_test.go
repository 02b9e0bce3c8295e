package integration_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/move"
	"github.com/outbox-suite/outbox/publish/discard"
	"github.com/outbox-suite/outbox/relay"
)

func horizonOf(t *testing.T, box *outbox.Outbox) donelog.Horizon {
	t.Helper()
	h, err := donelog.ReadHorizon(t.Context(), storetest.Resolve(box.Store()), box.DB())
	must(t, err)
	return h
}

func publishAll(t *testing.T, box *outbox.Outbox) {
	t.Helper()
	r, err := relay.New(box, discard.New(), relay.Config{})
	must(t, err)
	must(t, r.Drain(t.Context(), nil))
}

func TestHorizonMovesAndHoldStays(t *testing.T) {
	for i, engine := range engines {
		target := engines[(i+1)%len(engines)]
		for name, c := range map[string]struct {
			shorten func(t *testing.T, from *outbox.Outbox)
			cfg     move.Config
		}{
			"whole": {},
			"purged": {shorten: func(t *testing.T, from *outbox.Outbox) {
				_, err := from.Purge(t.Context(), 0, 0)
				must(t, err)
			}},
			"purged without a mark": {shorten: func(t *testing.T, from *outbox.Outbox) { exec(t, from, "DELETE FROM {done}") }},
			"no retention": {shorten: func(t *testing.T, from *outbox.Outbox) {
				must(t, control.ReportNoRetention(t.Context(), from.Store(), from.DB()))
			}},
			"left behind": {cfg: move.Config{Done: -1}},
		} {
			if engine != "sqlite" && name != "purged without a mark" {
				continue // the others differ only in shared code
			}
			t.Run(engine+"-"+target+"/"+name, func(t *testing.T) {
				from, to := pair(t, engine, target)
				began, err := from.Store().Clock(t.Context(), from.DB())
				must(t, err)
				publishAll(t, from)
				if c.shorten != nil {
					c.shorten(t, from)
				}
				must(t, enqueue(t.Context(), from, 3, 1))
				publishAll(t, from)
				addEntry(t, from, "hold", "receivers")
				want := horizonOf(t, from)
				_, err = move.Run(t.Context(), from, to, c.cfg)
				must(t, err)
				must(t, enqueue(t.Context(), to, 1, 1))
				publishAll(t, to)

				got := horizonOf(t, to)
				if c.cfg.Done < 0 && got.Whole <= began.Add(time.Hour).UnixMicro() {
					want = got
				}
				if got != want || (got.Whole >= began.UnixMicro()) == (name == "whole") {
					t.Errorf("the target's horizon is %+v, want %+v; the first message came after %d", got, want, began.UnixMicro())
				}
				if holds := entries(t, to, "hold"); len(holds) > 0 {
					t.Errorf("the target has %v, which nobody would release", holds)
				}
			})
		}
	}
}
