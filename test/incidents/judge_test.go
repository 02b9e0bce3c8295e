package incidents

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/receive"
)

// allowances are a service's exceptions to the rules.
type allowances struct{ excused, repeated, unordered allowance }

type allowance []func(*message) bool

func (a allowance) has(m *message) bool {
	return slices.ContainsFunc(a, func(match func(*message) bool) bool { return match(m) })
}

// excuse lets the service lack the messages that match, now or later.
func (c *service) excuse(why string, match func(*message) bool) {
	c.s.t.Logf("%s may lack a message if %s", c.name, why)
	c.excused = append(c.excused, match)
}

// mayRepeat lets the service handle the messages that match again. Each key must still end with its newest message.
func (c *service) mayRepeat(why string, match func(*message) bool) {
	c.s.t.Logf("%s may repeat a message if %s", c.name, why)
	c.repeated = append(c.repeated, match)
}

// mayGoBack lets the service handle the messages that match after newer ones of their keys.
func (c *service) mayGoBack(why string, match func(*message) bool) {
	c.s.t.Logf("%s may handle a message late if %s", c.name, why)
	c.unordered = append(c.unordered, match)
}

// handled returns the messages whose effects the service has, in their order.
func (c *service) handled() (list []*message) {
	c.s.t.Helper()
	numbers := column[int](c.db, "SELECT number FROM "+c.effects()+" ORDER BY place")
	all := c.s.orders.committed()
	for _, n := range numbers {
		list = append(list, all[n])
	}
	return list
}

// lacking returns those of the messages that the service is owed, and has not handled.
func (c *service) lacking(messages []*message) []*message {
	handled := c.handled()
	return slices.DeleteFunc(slices.Clone(messages), func(m *message) bool { return c.excused.has(m) || slices.Contains(handled, m) })
}

// awaitHandled waits until the service has handled all that is committed now. A dead letter fails the test at once.
func (c *service) awaitHandled() {
	c.s.t.Helper()
	owed := c.s.orders.committed()
	c.s.await(c.name+" to handle all (rule 1)", func() error {
		lacking := c.lacking(owed)
		if len(lacking) == 0 {
			return nil
		}
		if dead := c.dead(); len(dead) > 0 {
			c.s.t.Fatalf("rule 1: %s lacks %v, and has dead letters: %q", c.name, lacking[0], dead)
		}
		return fmt.Errorf("it lacks %d messages, first %v", len(lacking), lacking[0])
	})
}

// dead returns the errors of the service's dead letters.
func (c *service) dead() (reasons []string) {
	c.s.t.Helper()
	box, err := outbox.New(c.db.pool, postgres.New(), outbox.Config{Prefix: c.name})
	must(c.s.t, err)
	dead, err := box.Parked(c.s.t.Context(), outbox.Filter{States: []string{outbox.Dead}}, 0, 10)
	must(c.s.t, err)
	for i := range dead {
		reasons = append(reasons, dead[i].Reason)
	}
	return reasons
}

// health runs outbox health as a service's user.
func (db *database) health(prefix, user string) (code int, output string) {
	db.s.t.Helper()
	return db.s.try("outbox health --prefix "+prefix, "OUTBOX_DSN="+db.dsn(user))
}

func (db *database) awaitHealth(want int, prefix, user string) (output string) {
	db.s.t.Helper()
	db.s.await(fmt.Sprintf("the health of %s to exit with %d (rule 3)", user, want), func() error {
		var code int
		if code, output = db.health(prefix, user); code != want {
			return exitError("outbox health --prefix "+prefix, code, output)
		}
		return nil
	})
	return output
}

// awaitAlarm waits until the service's health fails, and returns what that prints.
func (c *service) awaitAlarm() string {
	c.s.t.Helper()
	return c.db.awaitHealth(3, c.name, c.name)
}

// judge lets the traffic go on for a moment, ends it, and checks the three rules. All services must run.
func (s *site) judge() {
	s.t.Helper()
	s.orders.awaitTraffic(12)
	s.orders.stopTraffic()
	for _, c := range s.services {
		c.awaitHandled()
		c.from.awaitCalm()
		c.awaitCalm()
		c.checkVerify() // first, because it waits for repeats that are on their way
		c.checkEffects()
		c.checkTable()
	}
	if n := s.warehouse.failures.Load(); n > 0 {
		s.t.Errorf("the warehouse's handlers have failed %d times", n)
	}
}

// awaitCalm waits until the relay has published all, and is healthy and ready.
func (o *sender) awaitCalm() {
	o.s.t.Helper()
	o.db.awaitEmpty(outbox.DefaultPrefix)
	o.db.awaitHealth(0, outbox.DefaultPrefix, o.name)
	o.s.await("the relay of "+o.name+" to be ready (rule 3)", func() error { return o.ready(o.s.t.Context()) })
}

// awaitCalm waits until the service has handled all that it has stored, and is healthy and ready.
func (c *service) awaitCalm() {
	c.s.t.Helper()
	c.db.awaitEmpty(c.name)
	c.db.awaitHealth(0, c.name, c.name)
	c.s.await(c.name+" to be ready (rule 3)", func() error { return c.instance.Ready(c.s.t.Context()) })
}

// awaitEmpty waits until no message waits in an outbox. Health would pass a young retry.
func (db *database) awaitEmpty(prefix string) {
	db.s.t.Helper()
	db.s.await("an empty outbox (rule 1)", func() error {
		if column[int](db, fmt.Sprintf("SELECT (SELECT count(*) FROM %s) + (SELECT count(*) FROM %[1]s_parked)", prefix))[0] > 0 {
			return errors.New(db.outbox(operator, "status --prefix "+prefix))
		}
		return nil
	})
}

// checkEffects checks that no message was handled twice, or behind a newer one.
func (c *service) checkEffects() {
	c.s.t.Helper()
	handled := c.handled()
	newest, last := make(map[string]*message), make(map[string]*message)
	for i, m := range handled {
		again, before := slices.Contains(handled[:i], m), newest[m.ID]
		switch {
		case again && !c.repeated.has(m):
			c.s.t.Errorf("rule 1: %s has handled %v twice", c.name, m)
		case c.unordered.has(m):
			continue
		case before == nil || before.Number < m.Number:
			newest[m.ID] = m
		case !again && !c.repeated.has(before):
			c.s.t.Errorf("rule 2: %s has handled %v after %v", c.name, m, before)
		}
		last[m.ID] = m
	}
	for key, m := range last {
		if m != newest[key] {
			c.s.t.Errorf("rule 2: %s has left a key at %v, after %v", c.name, m, newest[key])
		}
	}
}

// checkTable compares the service's table with the orders. It leaves out the keys that the service has an exception for.
func (c *service) checkTable() {
	c.s.t.Helper()
	if c.table == "" {
		return
	}
	handled, except := c.handled(), []string{""}
	for _, m := range c.s.orders.committed() {
		if c.unordered.has(m) || c.excused.has(m) && !slices.Contains(handled, m) && (m.event == orderPlaced || m.event == orderChanged) {
			except = append(except, m.ID)
		}
	}
	const query = "SELECT id || ' costs ' || cents FROM %s WHERE id <> ALL($1) ORDER BY id"
	got, want := column[string](c.db, fmt.Sprintf(query, c.table), except), column[string](c.s.orders.db, fmt.Sprintf(query, "orders"), except)
	if !slices.Equal(got, want) {
		c.s.t.Errorf("%s has %q, and orders does not; it lacks %q", c.name, without(got, want), without(want, got))
	}
}

func without[T comparable](all, some []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return slices.Contains(some, v) })
}

// checkVerify waits until verify lists only messages that the service lacks, and fails if it lists any.
func (c *service) checkVerify() {
	c.s.t.Helper()
	line := `outbox verify --from "$FROM" --to "$TO" --json --since ` + c.s.began + " --topic " + strings.Join(c.topics, " --topic ")
	handled, all := c.handled(), c.s.orders.committed()
	c.s.await("verify to agree with "+c.name+" (rule 3)", func() error {
		code, output := c.s.try(line+" 2>/dev/null", "FROM="+c.from.db.dsn(operator), "TO="+c.db.dsn(operator)+"#prefix="+c.name)
		var answer struct {
			Messages []struct {
				ID    uuid.UUID
				State receive.State
			}
		}
		if err := json.Unmarshal([]byte(output), &answer); err != nil {
			return exitError(line, code, output)
		}
		for _, listed := range answer.Messages {
			at := slices.IndexFunc(all, func(m *message) bool { return m.id == listed.ID })
			if at < 0 || slices.Contains(handled, all[at]) {
				return fmt.Errorf("it calls %v %s", listed.ID, listed.State)
			}
		}
		if len(answer.Messages) > 0 && code == 0 {
			return exitError(line, code, output)
		}
		return nil
	})
}
