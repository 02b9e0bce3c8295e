package statusreport

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// Controls holds the pauses, paces and longest ages of an outbox, and what they explain. The zero value has none.
type Controls struct {
	List []outbox.Control
	outbox.Obedience
	// Stranded reports whether messages are shelved, though no pause covers them and no relay runs that would take them.
	Stranded bool
	Backlogs Backlogs

	explained map[outbox.Wait]bool     // the keys have no age
	failing   map[string]time.Duration // by topic; see [Backlogs.failingAge]
}

// ReadControls reads the controls of o, and decides which of its waits they explain. If there is no control and
// no shelved message, it reads nothing else.
func ReadControls(ctx context.Context, o *outbox.Outbox, s outbox.Stats, waits Waits) (c Controls, err error) {
	c.List, err = o.Controls(ctx)
	if err != nil || len(c.List) == 0 && s.Shelved == 0 {
		return c, err
	}
	c.Obedience, err = o.Obedience(ctx)
	if err != nil {
		return c, err
	}
	c.Backlogs = readBacklogs(ctx, o, s)
	relays, err := o.Relays(ctx)
	served := err != nil || isServed(ctx, o, relays, readNoControls(c.Obedience)) // in doubt, assume that a relay runs
	if s.Shelved > 0 {
		// A lane counts as served for a while after its relay has left.
		running := served && (len(relays) > 0 || control.HasRelay(ctx, engine.Of(o), o.DB()))
		c.Stranded = !running && c.leavesShelved(ctx, o)
	}
	c.explainIn(ctx, o, s, waits, served)
	return c, nil
}

// Paused reports whether any scope is paused.
func (c Controls) Paused() bool {
	return slices.ContainsFunc(c.List, func(one outbox.Control) bool { return one.Paused })
}

// PausedAll reports whether the whole outbox is paused.
func (c Controls) PausedAll() bool { return c.pauses("", "") }

// slowToConfirm is how long after a change a pending relay deserves a warning.
const slowToConfirm = 30 * time.Second

// StrandedText describes [Controls.Stranded].
const StrandedText = "shelved messages stand still, though no pause covers them: start a relay, or see its log"

// Warnings describes forgotten pauses, relays that do not obey, and stranded messages. The commands that it
// suggests do not say where the outbox is.
func (c Controls) Warnings() (list []string) {
	for _, one := range c.List {
		if one.Forgotten() {
			list = append(list, fmt.Sprintf("%s has been paused for %s, and the pause has no end: %s, or pause it again with --for",
				Name(one.Scope), span(one.Since), Advise("resume", one.Scope)))
		}
	}
	if len(c.List) > 0 && len(c.Unaware) > 0 {
		list = append(list, WillNotObey(c.Obedience))
	}
	if len(c.List) > 0 && len(c.Pending) > 0 && c.Changed > slowToConfirm {
		list = append(list, fmt.Sprintf("%s did not confirm the change of %s ago, and may not follow it: see the log, and restart a relay that hangs",
			Relays(c.Pending), span(c.Changed)))
	}
	if c.Stranded {
		list = append(list, StrandedText)
	}
	return list
}

// WillNotObey describes the relays of [outbox.Obedience.Unaware], and the remedy.
func WillNotObey(ob outbox.Obedience) string {
	var parts []string
	if owners := readNoControls(ob); len(owners) > 0 {
		parts = append(parts, Relays(owners)+" will not obey pauses, paces or deadlines: see the log, and upgrade or stop a relay that reads no controls")
	}
	if len(ob.NoDestination) > 0 {
		parts = append(parts, Relays(ob.NoDestination)+" cannot tell where messages go, and will not obey a control by destination: "+control.NoDestinationRemedy)
	}
	return strings.Join(parts, "; ")
}

// readNoControls returns the relays that ignore all controls.
func readNoControls(ob outbox.Obedience) []string {
	return slices.DeleteFunc(slices.Clone(ob.Unaware), func(owner string) bool { return slices.Contains(ob.NoDestination, owner) })
}

// Relays names one or more relays in a sentence.
func Relays(owners []string) string {
	if len(owners) == 1 {
		return "relay " + strconv.Quote(owners[0])
	}
	return "relays " + quoted(owners)
}

// Name names a scope in a sentence, for example as `topic "orders"`.
func Name(s outbox.Scope) string { return NameWith(s, strconv.Quote) }

// NameWith is like [Name], with another way to quote.
func NameWith(s outbox.Scope, quote func(string) string) string {
	var parts []string
	for _, f := range [][2]string{{"topic", s.Topic}, {"type", s.Type}, {"destination", s.Destination}} {
		if f[1] != "" {
			parts = append(parts, f[0]+" "+quote(f[1]))
		}
	}
	if parts == nil {
		return "the whole outbox"
	}
	return strings.Join(parts, " with ")
}

// Advise advises to run a command for a scope.
func Advise(command string, s outbox.Scope) string {
	return "run " + shell.Suggest(command, s.String())
}

// Effect describes what a control does to its scope. It includes the operator's name and reason as they were given.
func Effect(c outbox.Control) string {
	var parts []string
	if c.Paused {
		text := "paused " + span(c.Since) + " ago by " + c.Who
		if c.Why != "" {
			text += " (" + c.Why + ")"
		}
		if c.Left > 0 {
			text += ", for another " + span(c.Left)
		}
		parts = append(parts, text)
	}
	if c.Rate > 0 {
		parts = append(parts, "paced at "+Rate(c.Rate))
	}
	if c.MaxAge > 0 {
		parts = append(parts, "messages expire after "+span(c.MaxAge))
	}
	return strings.Join(parts, ", ")
}

// Rate formats messages per second as the flag --rate takes them. It prefers a unit that gives a whole number.
func Rate(perSecond float64) string {
	for _, unit := range []struct {
		name    string
		seconds float64
	}{{"/s", 1}, {"/m", 60}, {"/h", 3600}} {
		if n := float32(perSecond * unit.seconds); n == float32(int64(n)) {
			return strconv.FormatInt(int64(n), 10) + unit.name
		}
	}
	return strconv.FormatFloat(perSecond, 'f', -1, 32) + "/s"
}

// ParseRate returns the messages per second of a text such as 50, 0.5 or 100/m. [outbox.Operator.Pace] accepts the result.
func ParseRate(s string) (perSecond float64, _ error) {
	number, unit, hasUnit := strings.Cut(s, "/")
	seconds, known := map[string]float64{"s": 1, "m": 60, "h": 3600}[unit]
	n, err := strconv.ParseFloat(number, 64)
	if err != nil || math.IsNaN(n) || known != hasUnit {
		return 0, errors.New("give a rate such as 50, 0.5, 50/s, 100/m or 1000/h")
	}
	perSecond = n / max(seconds, 1)
	if perSecond <= 0 {
		return 0, errors.New("give a rate above 0; outbox pause sends nothing, and outbox pace --off lifts a limit")
	}
	if !control.ValidRate(perSecond) {
		return 0, errors.New("give a rate from one a day to a million a second")
	}
	return perSecond, nil
}

// span formats d in whole seconds, without the zeros at its end.
func span(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.Round(time.Second).String())
}
