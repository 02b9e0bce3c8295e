package storetest

import (
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// tenantHeaders holds the stored headers of messages, by topic. Those of p, q and r have the tenant acme.
var tenantHeaders = [][2]string{
	{"p", `{"tenant":"acme"}`},
	{"s", `{"tenant":"Acme"}`},
	{"q", `{ "region" : "eu", "t\u0065nant" : "\u0061cme" }`},
	{"t", `{"Tenant":"acme"}`},
	{"u", `{"tenant":"acme "}`},
	{"v", `{"note":"\"tenant\":\"acme\"","region":"eu"}`},
	{"w", `{}`},
	{"x", `{"tenant":"100% 'ä'_😀"}`},
	{"r", `{"long":"` + strings.Repeat("ä", 6000) + `","tenant":"acme"}`},
}

// A filter by header selects the same messages in each table, with and without ids.
func testSelectionByHeader(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	var ids []uuid.UUID
	for _, stored := range tenantHeaders {
		m := Message(stored[0], "")
		m.Headers = stored[1]
		f.Insert(m)
		ids = append(ids, m.ID)
	}
	acme := map[string]string{"tenant": "acme"}
	filters := map[string]outbox.Filter{
		"pqr": {Headers: acme},
		"qr":  {Headers: acme, IDs: ids[1:]},
		"r":   {Headers: acme, Topic: "r"},
		"q":   {Headers: map[string]string{"tenant": "acme", "region": "eu"}},
		"x":   {Headers: map[string]string{"tenant": "100% 'ä'_😀"}},
		"":    {Headers: map[string]string{"tenant": "acm%"}},
	}
	for want, filter := range filters {
		filter.States = anyState
		f.Is("ready of "+filter.String(), f.number(box.Discardable(ctx, filter, 0)), len(want))
	}

	f.park(f.Claim(1, "me"), "p:dead s:dead q:dead t:dead u:dead v:dead w:dead x:dead r:dead")
	f.tick()
	for want, filter := range filters {
		f.selectsDead(box, filter, want)
	}

	f.Is("discarded", f.number(box.Discard(ctx, filters["pqr"], 0)), 3)
	f.Is("done", f.doneTopics(), "[p q r]")
	f.Is("the rest", f.number(box.Discard(ctx, outbox.Filter{All: true}, 0)), 6)
	for want, filter := range filters {
		filter.States = []string{outbox.Discarded}
		f.Is("replay of "+filter.String(), f.number(box.Replayable(ctx, filter, 0)), len(want))
		_, total, err := box.FindDiscarded(ctx, filter, 0)
		f.Is("find of "+filter.String(), f.number(total, err), len(want))
	}
	undo, err := box.SelectUndo(ctx, filters["pqr"], outbox.UndoOptions{})
	f.OK(err)
	f.Is("undone", f.apply(box, undo), 3)
	f.Is("ready", f.ReadyTopics(), "[p q r]")
}

// A message that was published twice is listed twice, and copied once.
func testReplayByHeader(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	ours, theirs := Message("ours", ""), Message("theirs", "")
	ours.Headers, theirs.Headers = `{"tenant":"acme"}`, `{"tenant":"zeta"}`
	for _, hours := range []int{3, 1} {
		f.publishAgo(hours, ours, theirs)
	}
	acme := outbox.Filter{Headers: map[string]string{"tenant": "acme"}}
	list, _, err := box.FindPublished(ctx, acme, outbox.FindOptions{})
	f.OK(err)
	f.Is("listed", len(list), 2)
	f.Is("copies", f.number(box.ReplayWith(ctx, acme, outbox.ReplayOptions{NewIDs: true, DryRun: true})), 1)
	f.Is("replayed", f.number(box.Replay(ctx, acme, 0)), 1)
	f.Is("ready", f.ReadyTopics(), "[ours]")
}
