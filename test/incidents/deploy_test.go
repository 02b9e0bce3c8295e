package incidents

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

const incident = "operate/incident.md"

// paymentTaken has a payer's latest amount.
var paymentTaken = outbox.Event[order]{Topic: "payments", Type: "payment.taken"}

// A till takes payments beside the shop's orders. Each has the key of its payer.
type till struct {
	*site
	faulty atomic.Bool // the deploy negates the amounts
}

// newTill starts a site with payments. Billing refuses negative amounts, except from the payer "trusted". The warehouse takes any.
func newTill(t *testing.T) *till {
	t.Helper()
	p := new(till)
	p.site = newSite(t, options{prepare: func(s *site) {
		for _, c := range []*service{s.billing, s.warehouse} {
			usual := c.handlers
			c.topics = []string{"orders", "payments"}
			c.handlers = func(i *instance) {
				usual(i)
				i.handle(paymentTaken, func(_ context.Context, _ *sql.Tx, o order) error {
					if c == s.billing && o.Cents < 0 && o.ID != "trusted" {
						return consumer.Permanent(errors.New("negative amount"))
					}
					return nil
				})
			}
		}
	}})
	return p
}

func (p *till) pay(payer string) *message {
	p.t.Helper()
	return p.orders.send(paymentTaken, func(_ context.Context, _ *sql.Tx, o *order) error {
		if o.ID, o.Cents = payer, int64(100+o.Number); p.faulty.Load() {
			o.Cents = -o.Cents
		}
		return nil
	})
}

// awaitStatus waits until the producer's status has some lines, such as "held 0".
func (p *till) awaitStatus(lines ...string) {
	p.t.Helper()
	p.await(fmt.Sprintf("the status %q", lines), func() error {
		status := p.orders.db.outbox(operator, "status")
		for _, line := range lines {
			if !strings.Contains(strings.Join(strings.Fields(status), " "), " "+line+" ") {
				return errors.New(status)
			}
		}
		return nil
	})
}

// awaitSetAside waits until the relay has set aside all payments.
func (p *till) awaitSetAside() {
	p.t.Helper()
	p.await("no payment to be ready", func() error {
		if ready := column[string](p.orders.db, "SELECT key FROM outbox WHERE topic = 'payments'"); len(ready) > 0 {
			return fmt.Errorf("%q are", ready)
		}
		return nil
	})
}

// resume follows the section of that name.
func (p *till) resume(page *pagetest.Page) {
	p.t.Helper()
	p.run(page, `^outbox resume`)
	p.awaitStatus(page.Quotes("shows (.*), lift")...)
	p.run(page, `^outbox pace`)
}

// checkList compares a list of the page with the messages that should be on it.
func (p *till) checkList(got string, want ...*message) {
	p.t.Helper()
	var lines []string
	for _, m := range want {
		lines = append(lines, fmt.Sprintf("%q,%q,%d", m.id, m.ID, m.Cents))
	}
	if !slices.Equal(slices.Sorted(strings.FieldsSeq(got)), slices.Sorted(slices.Values(lines))) {
		p.t.Errorf("the list is\n%swant %q", got, lines)
	}
}

// checkWrong checks which messages a service has applied with a negative amount.
func (c *service) checkWrong(want ...*message) {
	c.s.t.Helper()
	var numbers []int
	for _, m := range want {
		numbers = append(numbers, m.Number)
	}
	if got := column[int](c.db, "SELECT number FROM "+c.effects()+" WHERE cents < 0 ORDER BY number"); !slices.Equal(got, numbers) {
		c.s.t.Errorf("%s has applied wrong amounts from the messages %d, want %d", c.name, got, numbers)
	}
}

func TestBadDeploy(t *testing.T) {
	var (
		look    = cover(t, incident, "Pause and look")
		undo    = cover(t, incident, "Undo a discard")
		correct = cover(t, incident, "Correct the messages")
		resume  = cover(t, incident, "Resume")
		expired = cover(t, incident, "Check for expired messages")
		list    = cover(t, incident, "List what went out")
		repair  = cover(t, incident, "Repair a consumer")
	)
	p := newTill(t)
	p.pay("ann")
	p.flow()

	// Three wrong payments get out. Billing applies one, refuses one, and holds one behind that.
	p.Replace(`2030-01-31 15:04:05\+00`, time.Now().UTC().Format("2006-01-02 15:04:05.000000-07"))
	p.faulty.Store(true)
	out := []*message{p.pay("trusted"), p.pay("ann"), p.pay("ann")}
	p.billing.awaitAlarm()
	p.warehouse.awaitHandled()

	p.connect(p.orders.db)
	p.Replace(`--id ID`, "--id "+out[1].id.String())
	p.runBlock(look, `^outbox pause`)
	p.pay("ann")
	p.pay("discarded")
	late, overtaken := p.pay("late"), p.pay("overtaken")
	p.awaitSetAside()
	p.orders.db.outbox(operator, "discard --key discarded --state unscheduled")
	p.runBlock(undo, `^outbox undo`)

	// The deadlines of two payments pass during the pause. A newer one follows only one of them.
	const pass = `UPDATE outbox_parked SET headers = '{"expirytime":"2020-01-01T00:00:00Z"}' WHERE id = ANY($1::uuid[])`
	p.orders.db.exec(pass, []string{late.id.String(), overtaken.id.String()})
	p.faulty.Store(false)
	p.pay("overtaken")
	p.awaitSetAside()
	p.runBlock(correct, `^outbox edit`)
	p.resume(resume)
	p.awaitSetAside()

	p.runBlock(expired, `^outbox replay`)
	p.awaitSetAside()
	p.runBlock(correct, `^outbox edit`)
	p.resume(resume)
	for _, c := range []*service{p.billing, p.warehouse} {
		c.excuse("it has expired, and its key has gone on", func(m *message) bool { return m == overtaken })
	}
	p.checkList(p.runBlock(list, `sent.json`), out...)

	p.connect(p.billing.db)
	p.runBlock(repair, `refused.json`)
	p.runQuoted(repair, `outbox requeue`)
	p.checkList(p.runBlock(repair, `applied.json`), out[0])

	p.judge()
	p.billing.checkWrong(out[0])
	p.warehouse.checkWrong(out...)
	if slices.Contains(p.warehouse.handled(), overtaken) {
		t.Errorf("the replay has sent %v", overtaken)
	}
}
