package operate

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Status is the command outbox status.
var Status = cli.Command{
	Name: "status", Summary: "show the backlog, what is stuck, and which relays run",
	Keywords: "backlog lag info",
	Help: `
Shows the server, the schema, messages by state, what was published lately, and the
running relays. A PROBLEM breaks a promise of the outbox; a WARNING deserves a look.
Counting stops at a million, or sooner to fit the server's time limit, so it is cheap
with any backlog. It needs no relay. The states are:

  ready      will be published next
  scheduled  are delayed, and wait for their time
  retry      failed and wait for a backoff, or only wait for their turn
  shelved    wait for a pause, a rate limit (pace) or their tenant's turn
  held       wait behind a failed or shelved message of their key
  dead       need a person (dead letters): see parked, requeue and discard

"Oldest waits" shows the message that has waited longest for delivery, ready or in
retry. --json lists that wait by topic; a topic far back in a large backlog may be
missing. It leaves out the waits that a pause or a pace explains.

"Published" counts the last hour's messages, except those that a replay or an undo
brought back. It needs a retention, which status shows if a relay has set one. On a busy outbox, it covers only the time of the
last 1,000. A relay with --until-empty or --heartbeat 0 is listed only while it holds
a lane.

The line PAUSED shows a pause, and the line "control" a rate limit or a TTL. Status
warns of a pause that seems forgotten, and of a relay that will not obey.

A held lane is one that a relay owns while it works on it, so an idle outbox usually
has none. A lane is expired if its relay did not release it; any relay can take it
over. If more relays run than there are lanes, ADVICE says how to get more lanes.

A subscriber's lag is the age of the first message that it has not passed, and "unread"
counts those of all topics. It is silent after two minutes without a read. BEHIND means
that it has used half of the time that the purge waits for it, and OVERRUN that the
purge has deleted messages that it had not read.

If a relay meets a message with a wrong key_hash, status warns for a day.

For a consumer's outbox, it says "handled" for "published", and "instances" for the
relays of a consumer in Go; --json keeps its keys. It also shows the lag and the
receivers. The lag's time counts from when a message became ready or due; "oldest
waits" includes earlier attempts and backoffs. "Stored", "duplicates" and
"undecodable" are totals over the receivers that ran in the last day, each since its
start. FULL means that the backlog is at its limit, and STALLED that no receiver
works. LOST shows a loss until you acknowledge it.` + scope.Help,
	Examples: `
  outbox status --json | jq '.outboxes[]?.result // . | .oldest_seconds'
  outbox status --config shop.yaml`,
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		s.ReadFlags(fs)
		asJSON := fs.Bool("json", false, "print a JSON object")
		return func(ctx context.Context, p *cli.Process) error {
			return s.Run(ctx, p, scope.Job{
				Do: status, Needs: scope.NeedsTables, AsJSON: *asJSON,
				Columns: []string{"READY", "OLDEST", "SCHEDULED", "RETRY", "HELD", "DEAD", "RELAYS"},
			})
		}
	},
}

type statusReport struct {
	Engine             string      `json:"engine"`
	Server             string      `json:"server"`
	Schema             string      `json:"schema"`
	Prefix             string      `json:"prefix"`
	SchemaVersion      int         `json:"schema_version"`
	Ready              int64       `json:"ready"`
	Scheduled          int64       `json:"scheduled"`
	Retry              int64       `json:"retry"`
	Shelved            int64       `json:"shelved"`
	Held               int64       `json:"held"`
	Dead               int64       `json:"dead"`
	BlockedKeys        int64       `json:"blocked_keys"`
	CountedUpTo        int64       `json:"counted_up_to"`
	OldestReadySeconds float64     `json:"oldest_ready_seconds"`
	Lanes              int         `json:"lanes"`
	LanesHeld          int         `json:"lanes_held"`
	LanesExpired       int         `json:"lanes_expired"`
	Owners             []laneOwner `json:"owners"`
	Problems           []string    `json:"problems"`
	Warnings           []string    `json:"warnings"`
	Advice             []string    `json:"advice"`
	Published          *published  `json:"published"`
	// The retentions are those that relays have stored, if any.
	RetentionSeconds      float64 `json:"retention_seconds,omitempty"`
	InboxRetentionSeconds float64 `json:"inbox_retention_seconds,omitempty"`
	waitsReport
	controlsReport
	subscribersStatus
	RetryInTurn    statusreport.InTurn `json:"retry_in_turn,omitempty"`
	TenantBacklogs int                 `json:"tenant_backlogs,omitempty"`
	// ControlsError says why the controls, or the relays that obey them, cannot be read.
	ControlsError string `json:"controls_error,omitempty"`
	// Relays is nil if the list cannot be read. RelaysError then says why.
	Relays      []runningRelay `json:"relays"`
	RelaysError string         `json:"relays_error,omitempty"`
	// Consumer is nil if the outbox has no receivers, or if ReceiversError says why they cannot be read.
	Consumer       *consumerReport `json:"consumer,omitempty"`
	ReceiversError string          `json:"receivers_error,omitempty"`
	// Others holds the prefixes of the schema's other outboxes.
	Others []string `json:"other_outboxes,omitempty"`
}

// published is [outbox.Recent] as JSON.
type published struct {
	Messages      int      `json:"messages"`
	WithinSeconds float64  `json:"within_seconds"`
	LastSeconds   *float64 `json:"last_seconds"`
}

func publishedText(r outbox.Recent) string {
	if !r.Last.Valid {
		return "none on record"
	}
	within := "hour"
	if r.Within < time.Hour {
		within = cli.Age(r.Within)
	}
	return fmt.Sprintf("%d in the last %s, the latest %s ago", r.Published, within, cli.Age(r.Last.V))
}

// runningRelay is a relay that sends heartbeats. It holds no lane while it is idle.
type runningRelay struct {
	Owner       string  `json:"owner"`
	Idle        bool    `json:"idle"`
	SeenSeconds float64 `json:"seen_seconds"`
}

// addRelays adds the running relays to the report and returns their table rows. If they cannot be
// listed, as on an older schema, the rest of the report must still appear.
func (r *statusReport) addRelays(ctx context.Context, o *database.Opened, words statusreport.Words) [][]string {
	list, err := o.Relays(ctx)
	if err != nil {
		r.RelaysError = unknown(o, err)
		return [][]string{{words.Relay() + "s", "unknown: " + r.RelaysError}}
	}
	r.Relays = []runningRelay{}
	rows := [][]string{{words.Relay() + "s", fmt.Sprintf("%d with a heartbeat", len(list))}}
	for _, relay := range list {
		state := "idle"
		if slices.ContainsFunc(r.Owners, func(h laneOwner) bool { return h.Owner == relay.Owner }) {
			state = "working"
		}
		r.Relays = append(r.Relays, runningRelay{relay.Owner, state == "idle", relay.Seen.Seconds()})
		rows = append(rows, []string{words.Relay() + " " + cli.Printable(relay.Owner), fmt.Sprintf("%s, seen %s ago", state, cli.Age(relay.Seen))})
	}
	return rows
}

// addRetention adds the stored retentions to the report and returns their table rows. The line of the controls
// says if their table cannot be read.
func (r *statusReport) addRetention(ctx context.Context, o *database.Opened) (rows [][]string) {
	stored, _ := control.ReadSettings(ctx, engine.Of(o).Store, o.DB())
	r.RetentionSeconds, r.InboxRetentionSeconds = stored.Retention.Seconds(), stored.InboxRetention.Seconds()
	if stored.Retention > 0 {
		rows = append(rows, []string{"retention", stored.Retention.String()})
	}
	if stored.InboxRetention > 0 {
		rows = append(rows, []string{"inbox retention", stored.InboxRetention.String()})
	}
	return rows
}

// laneOwner is a relay with the lanes that it holds.
type laneOwner struct {
	Owner string `json:"owner"`
	Lanes []int  `json:"lanes"`
}

// owners returns the holders of lanes, sorted by name.
func owners(ctx context.Context, o *database.Opened) ([]laneOwner, error) {
	list := []laneOwner{}
	lanes, err := engine.Of(o).ViewLanes(ctx, o.DB())
	if err != nil {
		return nil, fmt.Errorf("lanes: %w", err)
	}
	held := make(map[string][]int)
	for _, l := range lanes {
		if l.Owner != "" && l.Left > 0 {
			held[l.Owner] = append(held[l.Owner], l.Lane)
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(held)) {
		slices.Sort(held[owner])
		list = append(list, laneOwner{owner, held[owner]})
	}
	return list, nil
}

// counted holds counts that stop at limit, and the waits.
type counted struct {
	outbox.Stats
	waits statusreport.Waits
	limit int64
}

// count counts messages.
func count(ctx context.Context, o *database.Opened) (counted, error) {
	s, limit, err := new(batchsize.Size).Stats(ctx, engine.Of(o), o.DB(), outbox.DefaultCount)
	if err != nil {
		return counted{}, explain(ctx, o, o.Failed("stats", err))
	}
	waits, err := o.Waits(ctx)
	return counted{s, waits, limit}, explain(ctx, o, err)
}

// explain replaces the error of a read with that of Check, if it has one. Only Check knows the remedy.
func explain(ctx context.Context, o *database.Opened, err error) error {
	if err == nil {
		return nil
	}
	return cmp.Or(o.Check(ctx), err)
}

// unknown says why a part of the report cannot be read. If the tables are not ready, a problem names the remedy.
func unknown(o *database.Opened, err error) string {
	if errors.Is(err, outbox.ErrNotReady) && len(o.Problems(o.Found)) > 0 {
		return "a table is missing; see the problems"
	}
	return o.Address(err.Error())
}

// text formats the count n, and marks it if counting stopped at the limit.
func (c counted) text(n int64) string {
	if n >= c.limit {
		return fmt.Sprintf("%d or more", n)
	}
	return fmt.Sprint(n)
}

// readPublished returns what was published lately, for JSON and as text.
func readPublished(ctx context.Context, o *database.Opened) (*published, string, error) {
	recent, err := o.Recent(ctx)
	if err != nil {
		return nil, "", err
	}
	return &published{recent.Published, recent.Within.Seconds(), secondsJSON(recent.Last)}, publishedText(recent), nil
}

// schemaName names the schema that an inspection found. An engine need not report it.
func schemaName(found string) string { return cmp.Or(found, "the database") }

func status(ctx context.Context, _ *cli.Process, o *database.Opened) (scope.Reply, error) {
	s, err := count(ctx, o)
	if err != nil {
		return scope.Reply{}, err
	}
	recent, recentText, err := readPublished(ctx, o)
	if err != nil {
		return scope.Reply{}, explain(ctx, o, err)
	}
	holders, err := owners(ctx, o)
	if err != nil {
		return scope.Reply{}, explain(ctx, o, err)
	}
	consumer, err := statusreport.DiagnoseConsumer(ctx, o.Outbox, s.Stats)
	if err != nil {
		consumer.Unknown = unknown(o, err)
	}
	consumer.AtLimit = o.Address(consumer.AtLimit)
	controls, unread := statusreport.ReadControls(ctx, o.Outbox, s.Stats, s.waits)
	_, waits := controls.Unexplained(s.Stats, s.waits)
	var subscribers statusreport.Subscribers
	if unread == nil { // the same table says whether there are any
		subscribers, _ = statusreport.ReadSubscribers(ctx, o.Outbox) // a warning has the error
	}
	r := statusReport{
		Engine: o.Dialect().Name(), Server: o.Found.Server, Schema: o.Found.Schema, Prefix: o.Tables().Prefix, SchemaVersion: o.Found.Version,
		Ready: s.Ready, Scheduled: s.Scheduled, Retry: s.Retry, Shelved: s.Shelved, Held: s.Held, Dead: s.Dead,
		BlockedKeys: s.BlockedKeys, CountedUpTo: s.limit, OldestReadySeconds: s.OldestReady.Seconds(), waitsReport: waitsJSON(waits),
		Lanes: o.Found.Lanes, LanesHeld: s.LanesHeld, LanesExpired: s.LanesExpired, Owners: holders,
		Problems:  append([]string{}, o.Problems(o.Found)...),
		Warnings:  append(controlWarnings(o, controls), slices.Concat(subscribers.Warnings(), statusreport.Warnings(ctx, o.Outbox, o.Found))...),
		Advice:    []string{},
		Published: recent, TenantBacklogs: len(controls.Backlogs), RetryInTurn: statusreport.ReadInTurn(ctx, o.Outbox, s.Stats),
		Consumer: consumerJSON(consumer, o.Place()), ReceiversError: consumer.Unknown,
		controlsReport: controlsJSON(controls), subscribersStatus: subscribersStatusOf(subscribers),
	}
	words := statusreport.ReadWords(ctx, o.Outbox, consumer)
	relays := r.addRelays(ctx, o, words)
	if advice := statusreport.LaneAdvice(len(r.Relays), r.Lanes, consumer); advice != "" {
		r.Advice = append(r.Advice, advice)
	}
	for _, texts := range [][]string{r.Problems, r.Warnings, r.Advice} {
		o.Place().AddressAll(texts)
	}
	oldest := o.Address(waitsText(waits, statusreport.TooOld))
	if age := s.waits.Oldest().Age; age > waits.Oldest().Age {
		cause := "a pause or a pace"
		if r.TenantBacklogs > 0 {
			cause = "a tenant's backlog or a control"
		}
		oldest += "; because of " + cause + ", " + cli.Age(age)
	}
	scheduled := s.text(r.Scheduled)
	if notices := consumer.Notices(); notices != "" {
		scheduled += " (" + notices + ")"
	}
	done := "published"
	if words.Handlers || consumer.Exists() {
		done = "handled"
	}
	rows := [][]string{
		{"server", r.Server},
		{"schema", fmt.Sprintf("version %d, prefix %s, %d lanes, in %s", r.SchemaVersion, r.Prefix, r.Lanes, schemaName(r.Schema))},
		{"ready", s.text(r.Ready)},
		{"oldest waits", oldest},
		{"scheduled", scheduled},
		{"retry", s.text(r.Retry) + r.RetryInTurn.Note()},
		{"shelved", s.text(r.Shelved)},
		{"held", s.text(r.Held)},
		{"dead", s.text(r.Dead)},
		{"blocked keys", s.text(r.BlockedKeys)},
		{done, recentText},
		{"lanes held", fmt.Sprint(r.LanesHeld)},
		{"lanes expired", fmt.Sprint(r.LanesExpired)},
	}
	for _, h := range r.Owners {
		rows = append(rows, []string{"lanes of " + cli.Printable(h.Owner), strings.Trim(fmt.Sprint(h.Lanes), "[]")})
	}
	rows = slices.Concat(rows, relays, r.addRetention(ctx, o), subscriberStatusRows(subscribers, o.Place()), consumerRows(consumer, s, o.Place()))
	var others string
	r.Others, others = o.Neighbors(ctx)
	if others != "" {
		rows = append(rows, []string{"other outboxes", others})
	}
	for _, one := range controls.List {
		label := "control"
		if one.Paused {
			label = "PAUSED"
		}
		rows = append(rows, []string{label, controlText(one)})
	}
	if r.TenantBacklogs > 0 {
		rows = append(rows, []string{"tenant backlogs", controls.Backlogs.String()})
	}
	if unread != nil {
		r.ControlsError = unknown(o, unread)
		rows = append(rows, []string{"controls", "unknown: " + r.ControlsError})
	}
	for _, problem := range r.Problems {
		rows = append(rows, []string{"PROBLEM", cli.Escaped(problem)})
	}
	for _, warning := range r.Warnings {
		rows = append(rows, []string{"WARNING", cli.Escaped(words.Finding(warning))})
	}
	for _, advice := range r.Advice {
		rows = append(rows, []string{"ADVICE", advice})
	}
	c := statusreport.Condition{
		Stats: s.Stats, Waits: s.waits, Problems: r.Problems, Warnings: r.Warnings,
		Consumer: consumer, Subscribers: subscribers, Controls: controls, InTurn: r.RetryInTurn,
	}
	s.waits = waits
	return scope.Reply{JSON: r, Rows: rows, State: c.State(), Cells: r.cells(o, s, c), Condition: c}, nil
}

// cells returns the outbox's line in the table of a shop.
func (r *statusReport) cells(o *database.Opened, s counted, condition statusreport.Condition) []string {
	relays := "?"
	if r.Relays != nil {
		relays = fmt.Sprint(len(r.Relays))
	}
	notes := slices.Concat(r.Problems, r.Warnings, r.Advice)
	if s.waits.Oldest().Age > statusreport.TooOld {
		notes = append(notes, "the oldest waits "+o.Address(waitsText(s.waits, statusreport.TooOld)))
	}
	if r.RetryInTurn {
		notes = append(notes, "retry "+s.text(r.Retry)+r.RetryInTurn.Note())
	}
	notes = append(notes, controlNotes(s, condition.Controls, nil)...)
	for _, risk := range condition.Subscribers.Risks(o.Place()) {
		notes = append(notes, risk.Text)
	}
	if summary := condition.Subscribers.Summary(); summary != "" {
		notes = append(notes, summary)
	}
	c := condition.Consumer
	if c.Exists() {
		notes = append(notes, cli.Printable(c.Summary()))
	}
	if c.AtLimit != "" {
		notes = append(notes, c.AtLimit)
	}
	if c.Stall != "" {
		notes = append(notes, o.Address(c.Stall))
	}
	if len(c.Losses) > 0 {
		notes = append(notes, c.Losses[0].Brief(o.Place()), "scheduled "+c.Notices())
	}
	note := cmp.Or(cli.Escaped(strings.Join(notes, "; ")), "-")
	return []string{s.text(r.Ready), cli.Age(s.waits.Oldest().Age), s.text(r.Scheduled), s.text(r.Retry), s.text(r.Held), s.text(r.Dead), relays, note}
}
