// Package cutovertest hands a consumer's group from real receivers to another program, and back, or to a new database.
package cutovertest

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// A Group is a consumer group of an empty topic with one partition.
type Group struct {
	Name, Topic string
	// Source returns a new instance of the source.
	Source func() receive.Source
	// Send sends a message whose body is n. The numbers count from 1.
	Send func(n int)
	// Pass moves the group past all n messages, as another program or a tool does. No receiver runs.
	Pass func(n int)
	// Delete deletes the group. Only [RunNewDatabase] needs it.
	Delete func()
	// StopNote is what a source adds to the note of its position when it stops. Optional.
	StopNote string
}

// Run checks that receivers wait after Pass, that they obey either decision, and that a later restore repairs itself.
func Run(t *testing.T, newGroup func(*testing.T) Group) {
	t.Helper()
	for name, test := range map[string]struct {
		decide func(*outbox.Operator, context.Context, string) (int, error)
		want   []string
	}{
		"Skip":   {(*outbox.Operator).Skip, strings.Fields("1 2 6 7")},
		"Reread": {(*outbox.Operator).Reread, strings.Fields("1 2 3 4 5 6 7")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &cutover{T: t, group: newGroup(t), outbox: outboxtest.New(t, outbox.Config{Prefix: "billing"})}
			c.leaveAndReturn()
			operator, err := c.outbox.As("ann", "the second cutover")
			c.must(err)
			n, err := test.decide(operator, t.Context(), c.group.Topic)
			if n != 1 || err != nil {
				t.Fatalf("decided %d positions, with the error %v", n, err)
			}
			c.awaitStored(len(test.want) - 1)
			await.True(t, "the end of the stall", func() bool { return c.status().Stall == "" })
			c.loseACommit(len(test.want))
			c.check(test.want)
		})
	}
}

type cutover struct {
	*testing.T
	group  Group
	outbox *outbox.Outbox
	sent   int
	from   time.Time // the receivers' start
	log    io.Writer // if set, replaces the test's output
}

// leaveAndReturn stores the messages 1 and 2, passes 3 to 5, and sends 6. It leaves two receivers waiting.
func (c *cutover) leaveAndReturn() {
	stop := c.start()
	c.send(2)
	c.awaitStored(2)
	stop()
	c.awaitStopNote()
	c.send(3)
	c.group.Pass(c.sent)
	c.send(1)

	stop = c.start()
	c.awaitAdvice()
	stop()
	c.start()
	c.start()
	c.awaitAdvice()
}

// awaitStopNote starts and stops receivers until the position has Group.StopNote. A stop gives up if the machine is slow.
func (c *cutover) awaitStopNote() {
	table := position.TableOf(engine.Of(c.outbox), c.outbox.DB())
	await.True(c, "the note of a stop", func() bool {
		positions, err := table.List(c.Context())
		c.must(err)
		noted := slices.ContainsFunc(positions, func(p position.Position) bool { return strings.HasSuffix(p.Note, c.group.StopNote) })
		if !noted {
			c.start()()
		}
		return noted
	})
}

func (c *cutover) awaitAdvice() {
	names := func(command string) bool {
		return strings.Contains(c.status().Stall, "`outbox "+command+" --topic "+c.group.Topic+" --prefix billing`")
	}
	await.True(c, "a stall that names both commands", func() bool {
		if n := c.stored(); n != 2 {
			c.Fatalf("%d messages are stored before the decision, want 2", n)
		}
		return names("skip") && names("reread")
	})
}

// loseACommit stores one more message, restores the database to before that, and waits for the repair.
func (c *cutover) loseACommit(total int) {
	restore, err := backuptest.Backup(c.Context(), c.outbox)
	c.must(err)
	c.send(1)
	c.awaitStored(total)
	c.must(restore(c.Context()))
	c.awaitStored(total)
}

func (c *cutover) check(want []string) {
	if losses := c.status().Losses; len(losses) > 0 {
		c.Errorf("got the losses %+v, want none", losses)
	}
	var got []string
	for _, m := range outboxtest.Published(c, c.outbox) {
		got = append(got, string(m.Payload))
	}
	slices.Sort(got) // they have no key
	if !slices.Equal(got, want) {
		c.Errorf("stored %v, want %v", got, want)
	}
}

// start starts a receiver.
func (c *cutover) start() (stop func()) {
	log := slog.New(slog.NewTextHandler(cmp.Or(c.log, c.Output()), nil))
	r, err := receive.New(c.outbox, receive.Config{Name: c.group.Name, Start: c.from, Plain: true, Logger: log})
	c.must(err)
	source := c.group.Source()
	ctx, cancel := context.WithCancel(c.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx, source); err != nil {
			c.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	c.Cleanup(stop)
	await.True(c, "a receiver to connect", func() bool { return r.State().Waiting >= 0 })
	return stop
}

func (c *cutover) send(n int) {
	for range n {
		c.sent++
		c.group.Send(c.sent)
	}
}

func (c *cutover) status() statusreport.Consumer {
	status, err := statusreport.ReadConsumer(c.Context(), c.outbox)
	c.must(err)
	return status
}

func (c *cutover) stored() int {
	stats, err := c.outbox.Stats(c.Context())
	c.must(err)
	return int(stats.Ready)
}

func (c *cutover) awaitStored(n int) {
	c.Helper()
	await.True(c, "the messages", func() bool { return c.stored() >= n })
}

func (c *cutover) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
