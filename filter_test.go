package outbox_test

import (
	"context"
	"errors"
	"reflect"
	"runtime/metrics"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// A filter prints as the flags that select it, with its values quoted.
func TestFilterString(t *testing.T) {
	for want, f := range map[string]outbox.Filter{
		"":                      {},
		"--all":                 {All: true},
		`--key ''`:              {EmptyKey: true},
		`--key 'a b' --topic t`: {Key: "a b", Topic: "t"},
		`--key '$(x)'\''"' --type '` + "`y`" + `'`:              {Key: `$(x)'"`, Type: "`y`"},
		`--header a=b --header 'x;y'='c= d'`:                    {Headers: map[string]string{"x;y": "c= d", "a": "b"}},
		"--type '--all\n'":                                      {Type: "--all\n"},
		"--state dead --state held --since 2h0m0s --until 1m0s": {States: []string{outbox.Dead, outbox.Held}, Since: 2 * time.Hour, Until: time.Minute},
	} {
		if got := f.String(); got != want {
			t.Errorf("String of the filter %#v = %q, want %q", f, got, want)
		}
	}
}

func TestEmptyFilterChangesNothing(t *testing.T) {
	o := migrated(t, outbox.Config{})
	for name, f := range map[string]func(context.Context, outbox.Filter, int) (int, error){
		"requeue": o.Requeue, "discard": o.Discard, "replay": o.Replay,
	} {
		if _, err := f(t.Context(), outbox.Filter{}, 0); !errors.Is(err, outbox.ErrInvalid) {
			t.Errorf("%s with an empty filter: %v, want ErrInvalid", name, err)
		}
	}
	if _, err := o.Requeue(t.Context(), outbox.Filter{States: []string{"asleep"}}, 0); !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("unknown state: %v, want ErrInvalid", err)
	}
}

// Each field of a filter must narrow every command, or be refused.
func TestNoFilterFieldIsIgnored(t *testing.T) {
	const century = 100 * 365 * 24 * time.Hour
	// No message matches any of these fields.
	misses := reflect.ValueOf(outbox.Filter{
		IDs: []uuid.UUID{{1}}, Key: "other", EmptyKey: true, Topic: "other", Type: "other",
		States: []string{outbox.Expired}, Error: "other", ExactError: true,
		Since: time.Second, Until: century, OlderThan: century, EnqueuedWithin: time.Second,
		EnqueuedBefore: time.Now().Add(-century), EnqueuedSince: time.Now().Add(century),
		DoneSince: time.Unix(1, 0), DoneUntil: time.Unix(-1, 0), DeadBefore: time.Unix(1, 0),
		Headers: map[string]string{"tenant": "other"},
	})
	ctx := t.Context()
	o := withDead(t, 2)
	if _, err := o.Discard(ctx, outbox.Filter{All: true}, 1); err != nil {
		t.Fatal(err)
	}
	_, err := o.DB().ExecContext(ctx, `UPDATE outbox_parked SET created_at = 1, reason = 'failed';
		UPDATE outbox_done SET created_at = 1, done_at = 1, reason = 'failed', outcome = 'published'`)
	if err != nil {
		t.Fatal(err)
	}
	var position string
	progress := func(_ int, resume string) { position = resume }
	commands := map[string]func(context.Context, outbox.Filter, int) (int, error){
		"requeue": o.Requeueable, "discard": o.Discardable, "replay": o.Replayable,
	}
	refused := map[string][]string{
		"requeue": {"States", "Since", "Until", "DoneSince", "DoneUntil"},
		"discard": {"States", "Since", "Until", "DoneSince", "DoneUntil"},
		"replay":  {"OlderThan", "EnqueuedBefore", "DeadBefore"},
	}
	for command, count := range commands {
		if n, err := count(ctx, outbox.Filter{All: true}, 0); n != 1 || err != nil {
			t.Fatalf("%s of all: %d, %v; want 1", command, n, err)
		}
	}
	if _, err := o.ReplayWith(ctx, outbox.Filter{All: true}, outbox.ReplayOptions{DryRun: true, Progress: progress}); err != nil {
		t.Fatal(err)
	}
	for i := range misses.NumField() {
		name := misses.Type().Field(i).Name
		if name == "All" {
			continue
		}
		if misses.Field(i).IsZero() {
			t.Fatalf("give %s a value in this test", name)
		}
		var f outbox.Filter
		reflect.ValueOf(&f).Elem().Field(i).Set(misses.Field(i))
		if f.IsEmpty() || f.String() == "" {
			t.Errorf("%s: IsEmpty is %t, and String is %q", name, f.IsEmpty(), f)
		}
		f.All = true
		for command, count := range commands {
			var want error
			if slices.Contains(refused[command], name) {
				want = outbox.ErrInvalid
			}
			if n, err := count(ctx, f, 0); n != 0 || !errors.Is(err, want) {
				t.Errorf("%s by %s: %d, %v; want 0, %v", command, name, n, err, want)
			}
		}
		_, err := o.ReplayWith(ctx, f, outbox.ReplayOptions{DryRun: true, Resume: position})
		inPosition := slices.Contains([]string{"Since", "Until", "DoneSince", "DoneUntil"}, name)
		if !inPosition && !errors.Is(err, outbox.ErrInvalid) {
			t.Errorf("%s: resuming another replay gives %v, want ErrInvalid", name, err)
		}
	}
}

func TestUnsetFieldsLeaveAFilterEmpty(t *testing.T) {
	zero := time.Time{}.Local()
	f := outbox.Filter{IDs: []uuid.UUID{}, States: []string{}, Since: -1, Until: -1, EnqueuedSince: zero, EnqueuedBefore: zero, Headers: map[string]string{}}
	if !f.IsEmpty() {
		t.Errorf("%#v is not empty", f)
	}
}

// A filter whose headers cannot be applied must not select by its other fields alone.
func TestUnusableHeadersAreRefused(t *testing.T) {
	ctx := t.Context()
	o := withDead(t, 2)
	for _, c := range []struct{ name, value string }{{"tenant", ""}, {"", "acme"}, {"tenant=acme", "acme"}, {"tenant", "acme\xff"}} {
		f := outbox.Filter{All: true, Headers: map[string]string{c.name: c.value}}
		errs := make(map[string]error)
		_, errs["Parked"] = o.Parked(ctx, f, 0, 1)
		_, errs["Requeue"] = o.Requeue(ctx, f, 0)
		_, errs["Discard"] = o.Discard(ctx, f, 0)
		_, errs["Replay"] = o.Replay(ctx, f, 0)
		_, errs["SelectReplay"] = o.SelectReplay(ctx, f, outbox.ReplayOptions{})
		_, errs["SelectUndo"] = o.SelectUndo(ctx, f, outbox.UndoOptions{})
		_, _, errs["FindExpired"] = o.FindExpired(ctx, f, 0)
		_, _, errs["FindPublished"] = o.FindPublished(ctx, f, outbox.FindOptions{})
		for call, err := range errs {
			if !errors.Is(err, outbox.ErrInvalid) {
				t.Errorf("%s of %v: got %v, want %v", call, f, err, outbox.ErrInvalid)
			}
		}
	}
}

// A search by header goes on past pages without a match. Headers that a relay cannot decode do not stop it.
func TestHeaderIsFoundAmongMany(t *testing.T) {
	o := withDead(t, 5000)
	_, err := o.DB().ExecContext(t.Context(), `UPDATE outbox_parked SET created_at = 1, parked_at = 1, headers = CASE seq
		WHEN 1 THEN '{"tenant":"acme"' WHEN 2 THEN '["tenant","acme"]' WHEN 3 THEN '{"tenant":{"tenant":"acme"}}'
		WHEN 4 THEN '{"count":1,"tenant":"acme"}' WHEN 5000 THEN '{"tenant":"acme"}' ELSE '{"tenant":"zeta"}' END`)
	if err != nil {
		t.Fatal(err)
	}
	list, err := o.Parked(t.Context(), ofTenant("acme"), 0, 10)
	if err != nil || len(list) != 2 || list[0].Seq != 4 || list[1].Seq != 5000 {
		t.Errorf("got %+v, %v; want the messages 4 and 5000", list, err)
	}
}

func TestHeaderAmongAMillion(t *testing.T) {
	level.Long(t, "writes a million messages")
	o := withDead(t, 1_000_000)
	exec(t, o, `UPDATE outbox_parked SET created_at = 1, parked_at = 1,
		headers = json_object('tenant', iif(seq % 100 = 0, 'acme', 'zeta'), 'note', hex(zeroblob(50)))`)
	// The headers have 130 MB. The collector notes the live heap after each cycle.
	before := liveHeap()
	var peak atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}; backoff.Sleep(ctx, time.Millisecond); {
			metrics.Read(live)
			peak.Store(max(peak.Load(), int64(live[0].Value.Uint64())))
		}
	}()
	n, err := o.Discard(ctx, ofTenant("acme"), 0)
	if n != 10_000 || err != nil {
		t.Errorf("discarded %d, %v; want 10000", n, err)
	}
	if grown := peak.Load() - before; grown > 32<<20 {
		t.Errorf("the heap grew by %d MiB", grown>>20)
	}
}

func ofTenant(name string) outbox.Filter {
	return outbox.Filter{Headers: map[string]string{"tenant": name}}
}

func TestPositionBelongsToItsHeaders(t *testing.T) {
	o := withPublished(t, 1)
	opts := outbox.ReplayOptions{DryRun: true}
	opts.Progress = func(_ int, position string) { opts.Resume = position }
	for _, tenant := range []string{"acme", "acme", "zeta"} {
		_, err := o.ReplayWith(t.Context(), ofTenant(tenant), opts)
		if refused := errors.Is(err, outbox.ErrInvalid); refused != (tenant == "zeta") {
			t.Errorf("the replay of %s at acme's position: %v", tenant, err)
		}
	}
}

func TestAuditMasksHeaders(t *testing.T) {
	o := withDead(t, 1)
	operator, err := o.As("ann", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range []func(context.Context, outbox.Filter, int) (int, error){operator.Requeue, operator.Discard, operator.Replay} {
		if _, err := change(t.Context(), ofTenant("acme"), 0); err != nil {
			t.Fatal(err)
		}
		log, err := o.Audit(t.Context(), 0, 1)
		if err != nil || !strings.HasPrefix(log[0].Selection, "--header tenant=(not recorded)") {
			t.Errorf("the audit log has %+v, %v", log, err)
		}
	}
}
