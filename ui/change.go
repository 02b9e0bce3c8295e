package ui

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// change is a pause, a resume, a pace or a longest age that awaits its confirmation.
type change struct {
	action string
	scope  outbox.Scope
	// span is the duration of a pause, or a longest age. It and rate may be [outbox.NoLimit].
	span time.Duration
	rate float64

	// Title says what will be done, and Effect what follows from it.
	Title, Effect string
	Warnings      []string
	flags         string // of the equivalent command, besides the scope
}

// scopeFields returns the fields that select a scope, and more.
func scopeFields(more ...string) []string {
	return append([]string{"topic", "type", "destination", "all"}, more...)
}

// changeOf parses the query of a form.
func changeOf(action string, q url.Values) (c *change, err error) {
	c = &change{action: action, scope: outbox.Scope{Topic: q.Get("topic"), Type: q.Get("type"), Destination: q.Get("destination")}}
	if q.Has("off") && (q.Has("rate") || q.Has("after")) {
		return nil, failure{http.StatusBadRequest, "A limit is both set and lifted", "Choose one of them."}
	}
	switch whole, all := c.scope == (outbox.Scope{}), q.Get("all") != ""; {
	case whole && !all:
		return nil, failure{http.StatusBadRequest, "Nothing is selected", "Fill in a topic, a type or a destination, or select the whole outbox."}
	case all && !whole:
		return nil, failure{http.StatusBadRequest, "Both the whole outbox and a part of it are selected", "Empty the topic, type and destination, or do not select the whole outbox."}
	}
	name, off := nameOf(c.scope), q.Get("off") != ""
	switch action {
	case outbox.ActionPause:
		c.Title = "Pause " + name + " until it is resumed"
		c.Effect = "Relays stop with their next poll. The messages spend no attempts, and hold back the newer ones of their keys."
		c.span, err = durationOf("duration", q.Get("for"))
		if c.span > 0 {
			c.Title, c.flags = "Pause "+name+" for "+age(c.span), " --for "+c.span.String()
		}
	case outbox.ActionResume:
		c.Title, c.Effect = "Resume "+name, "The waiting messages go out as fast as relays and paces allow. Each key keeps its order."
		if strings.TrimSpace(q.Get("rate")) != "" {
			err = c.setRate(q.Get("rate"))
			c.Title, c.Effect = c.Title+" at "+statusreport.Rate(c.rate), "The rate holds over all relays together. It stays as a pace until you lift it."
		}
	case outbox.ActionPace:
		if off {
			c.rate, c.flags = outbox.NoLimit, " --off"
			c.Title, c.Effect = "Lift the pace of "+name, "The messages go out as fast as relays can send them, unless another pace or a pause covers them."
			break
		}
		err = c.setRate(q.Get("rate"))
		c.Title, c.Effect = "Pace "+name+" at "+statusreport.Rate(c.rate), "The rate holds over all relays together, until you lift it. Messages wait for their turn, and spend no attempts on that."
	default:
		if off {
			c.span, c.flags = outbox.NoLimit, " --off"
			c.Title, c.Effect = "Lift the longest age of "+name, "Messages still expire by their own deadlines. Those that have expired stay so."
			break
		}
		c.span, err = durationOf("age", q.Get("after"))
		if err == nil && c.span < time.Second {
			err = unreadable("age", "Give at least one second, for example 10m.")
		}
		c.Title, c.flags = "Let "+name+" expire after "+age(c.span), " --after "+c.span.String()
		c.Effect = "Older messages will not be delivered, also those that already wait. It spares replays, and messages with both a key and a revision. " +
			"You can replay expired messages until the retention ends."
	}
	return c, err
}

func (c *change) setRate(text string) (err error) {
	c.rate, err = statusreport.ParseRate(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		return unreadable("rate", "Give a number of messages above 0, from one a day to a million a second, for example 50/s, 100/m or 1000/h. To send nothing, pause.")
	}
	c.flags = " --rate " + statusreport.Rate(c.rate)
	return nil
}

// lifts reports whether c ends something.
func (c *change) lifts() bool { return c.action == outbox.ActionResume || c.rate < 0 || c.span < 0 }

var errNotSet = failure{http.StatusConflict, "There is nothing to end", "Exactly this scope has no such pause, pace or longest age now. The overview shows those in force."}

// review returns what the operator should know before c is confirmed. It fails if c would end something that is not in force.
func (p *Page) review(ctx context.Context, c *change) (warnings []string, _ error) {
	if !c.lifts() {
		return append(statusreport.Doubts(ctx, p.box, c.scope), p.alreadyOlder(ctx, c)...), nil
	}
	list, err := p.box.Controls(ctx)
	set := false
	for _, one := range list {
		switch {
		case one.Scope == c.scope:
			set = c.action == outbox.ActionResume && one.Paused || c.rate < 0 && one.Rate > 0 || c.span < 0 && one.MaxAge > 0
		case c.action == outbox.ActionResume && one.Paused && (statusreport.Covers(one.Scope, c.scope) || statusreport.Covers(c.scope, one.Scope)):
			warnings = append(warnings, nameOf(one.Scope)+" stays paused")
		}
	}
	if err == nil && !set {
		err = errNotSet
	}
	return warnings, err
}

// alreadyOlder warns of the messages that a longest age would expire at once.
func (p *Page) alreadyOlder(ctx context.Context, c *change) []string {
	if c.action != outbox.ActionExpire || c.scope.Destination != "" {
		return nil
	}
	n, err := statusreport.Within(ctx, patience/3, func(ctx context.Context) (int, error) { return p.box.Expirable(ctx, c.scope, c.span) })
	if err != nil {
		return []string{"the waiting messages that are already older could not be counted: " + err.Error()}
	}
	if n == 0 {
		return nil
	}
	return []string{"waiting messages that are already older: " + grouped(int64(n))}
}

func (p *Page) confirmChange(w http.ResponseWriter, r *http.Request, q url.Values, data confirmData) error {
	ctx, cancel := context.WithTimeoutCause(r.Context(), patience, errSlow)
	defer cancel()
	c, err := changeOf(data.Name, q)
	if err == nil {
		c.Warnings, err = p.review(ctx, c)
	}
	if err != nil {
		return err
	}
	data.Change = c
	data.Command = p.command(c.action, c.scope.String()+c.flags, 0)
	data.Back = p.path + "controls"
	data.Danger = !c.lifts() && (c.action == outbox.ActionExpire || c.scope == outbox.Scope{})
	p.ask(w, r, &order{shown: data})
	return nil
}

// apply carries out a confirmed change.
func (p *Page) apply(ctx context.Context, operator *outbox.Operator, c *change) error {
	switch c.action {
	case outbox.ActionPause:
		return operator.Pause(ctx, c.scope, c.span)
	case outbox.ActionPace:
		return operator.Pace(ctx, c.scope, c.rate)
	case outbox.ActionExpire:
		return operator.Expire(ctx, c.scope, c.span)
	}
	// Set no pace if the pause has ended meanwhile.
	_, err := p.review(ctx, c)
	if err == nil && c.rate > 0 {
		err = operator.Pace(ctx, c.scope, c.rate)
	}
	if err == nil {
		_, err = operator.Resume(ctx, c.scope)
	}
	return err
}
