package sim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/race"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/memory"
)

func TestFixedSeeds(t *testing.T) {
	n := uint64(200)
	if race.Enabled {
		n = 30
	}
	for seed := range n {
		run(t, seed)
	}
	// These seeds cover cases that few random seeds reach.
	for _, seed := range []uint64{
		745999189055, // a good message behind a run of refused ones
		909151964190, // a message that failed quickly, beside a topic that hangs
		719661615288, // a read of due messages that stalls
		891152702827, // new messages behind ones that hang, with one call
		804729662176, // a sick relay whose probes take longer than a pause
		471119262017, // a new message while a parked one hangs as the probe
	} {
		run(t, seed)
	}
}

func TestFreshSeeds(t *testing.T) {
	if seed, err := strconv.ParseUint(os.Getenv("OUTBOX_SIM_SEED"), 10, 64); err == nil {
		run(t, seed)
		return
	}
	n, err := strconv.Atoi(os.Getenv("OUTBOX_SIM"))
	if err != nil {
		t.Skip("set OUTBOX_SIM to a number of seeds")
	}
	for range n {
		run(t, rand.Uint64N(1e12))
	}
}

func run(t *testing.T, seed uint64) {
	t.Helper()
	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t, seed)
			w.live()
			if w.failure != "" {
				t.Errorf("OUTBOX_SIM_SEED=%d fails %s\n%v\n%s", seed, w.failure, w.plan, w.recent(testing.Verbose()))
			}
		})
	})
}

const (
	stormFor = 6 * time.Second
	tick     = 100 * ms
	// longest limits a run's duration. It ends a run in which a key makes progress, but too slowly to catch up.
	longest = 10 * time.Minute
)

// calm returns the time at which the temporary faults end.
func (w *world) calm() time.Time {
	if len(w.Storm) == 0 {
		return w.began
	}
	return w.began.Add(stormFor + w.Config.Lease*5/2)
}

// live runs three phases: the temporary faults, traffic during the lasting faults, and recovery.
func (w *world) live() {
	for i := range w.Poisons {
		w.send("well0", fmt.Sprint("poison", i), w.Poison, 0, false)
	}
	for range min(w.SickTopics, 10) {
		w.sendSick()
	}
	for i := range w.Relays {
		w.start(i)
	}
	strikes := make(map[time.Duration][]string)
	for _, fault := range w.Storm {
		at := tick * time.Duration(w.rand.IntN(int(stormFor/tick)))
		strikes[at] = append(strikes[at], fault)
	}
	burstAt := tick * time.Duration(w.rand.IntN(100))
	// A poison message must become dead if its topic is busy and its attempts are quick.
	mortal := w.Poison != sound && w.Gap < time.Second && w.Poisons <= 10 && w.Poison != stuck && !w.WholeCall && w.SickRelay == sound &&
		(w.Poison != hangs || w.Poisons <= w.calls()/2) && w.TopicAilment != slow && w.TopicAilment != hangs
	least := max(20*time.Second, w.calm().Sub(w.began)+5*time.Second)
	if w.Config.PublishTimeout > 2*time.Second || w.LastingOutage {
		least = 40 * time.Second
	}
	for at, more := time.Duration(0), true; more; at += tick {
		for _, fault := range strikes[at] {
			w.strike(fault)
		}
		w.produce(at, at == burstAt)
		for range 4 {
			// Keep one key busy, so that it is always in the window. Skip this for the smallest
			// batch, which cannot keep up.
			if time.Sleep(tick / 4); w.Keys == 2 && w.Gap == tick && w.Config.Batch > 4 && at < 30*time.Second {
				w.send("well0", "key0", sound, 0, false)
			}
		}
		if at%time.Second == 0 || w.onlyHangs() {
			w.mu.Lock()
			waits, lives := w.checkProgress(w.began.Add(least)), mortal && w.poisonLives()
			if lives && at > 5*time.Minute {
				w.fail(w.messages[0], "poison does not die")
			}
			more = w.failure == "" && at < longest && (at < least || waits || lives)
			w.mu.Unlock()
		}
	}
	w.recover()
}

// produce sends one tick's messages.
func (w *world) produce(at time.Duration, burst bool) {
	if at%w.Gap == 0 {
		w.sendSound()
	}
	if w.Inflow && at%(2*tick) == 0 && at < time.Minute {
		w.sendSick()
	}
	for i := 0; burst && i < w.Burst; i++ {
		if w.sendSick(); i%40 == 20 {
			w.sendSound()
		}
	}
	for i := 0; w.HotKey && at == time.Second && i < 60; i++ {
		w.send("well0", "hot", sound, 0, false)
	}
	if at%(3*time.Second) == 0 {
		w.commitAll()
	}
}

func (w *world) sendSound() {
	topic, key := "well0", fmt.Sprint("key", w.rand.IntN(w.Keys))
	if w.SickTopics > 0 || w.PartlySick || w.LastingOutage {
		topic = pick(w.rand, "well0", "well1")
	}
	switch w.rand.IntN(10) {
	case 0:
		w.send(topic, "", sound, pick(w.rand, 0, time.Second), false)
	case 1, 2:
		w.send(topic, key, sound, 0, true)
	default:
		w.send(topic, key, sound, 0, false)
	}
}

// sendSick sends a message of a sick topic, or poison. Some keys also have sound messages.
func (w *world) sendSick() {
	key := fmt.Sprint("own", len(w.messages))
	switch w.rand.IntN(40) {
	case 0:
		key = fmt.Sprint("key", 1+w.rand.IntN(3))
	case 1, 2, 3:
		key = ""
	case 4, 5, 6:
		key = "run"
	}
	switch {
	case w.SickTopics > 0 && (w.Poison == sound || w.Poison == hangs || w.Poison == stuck || w.rand.IntN(2) == 0):
		w.send(fmt.Sprint("sick", w.rand.IntN(w.SickTopics)), key, sound, 0, false)
	default:
		w.send("well0", key, w.Poison, 0, false)
	}
}

func (w *world) commitAll() {
	for i := range w.Keys {
		w.commit(fmt.Sprint("key", i))
	}
}

// recover ends the faults, waits for the outbox to empty, and stops the relays.
func (w *world) recover() {
	w.commitAll()
	w.store.Mu.Lock()
	parkings := w.store.Parkings
	w.store.Mu.Unlock()
	w.mu.Lock()
	w.checkAttempts()
	w.checkWrites(parkings)
	w.checkSickRelay()
	w.note(-1, nil, "all", "cured")
	failed := w.failure != ""
	w.mu.Unlock()
	close(w.cured)
	end := time.Now().Add(6*w.Config.BreakerMax + 3*w.Config.PublishTimeout + 10*time.Second + time.Duration(len(w.messages))*20*ms)
	for !failed && w.pending() && time.Now().Before(end) {
		time.Sleep(5 * tick)
	}
	for _, p := range w.processes {
		p.stop()
	}
	w.jobs.Wait()
	time.Sleep(time.Minute) // let abandoned calls end
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkEnd()
}

func (w *world) pending() bool {
	w.store.Mu.Lock()
	defer w.store.Mu.Unlock()
	return len(w.store.ReadyRows) > 0 ||
		slices.ContainsFunc(w.store.ParkedRows, func(r memory.Row) bool { return r.State == dialect.Retry || r.State == dialect.Scheduled })
}

// recent returns the history before the failure: all of it, or only the last entries about the
// message that failed the check.
func (w *world) recent(all bool) string {
	var lines []string
	m, lane := w.culprit, -1
	if m != nil {
		_, row := w.store.State(m.ID)
		lane = row.Lane
	}
	for _, e := range w.history {
		if e.who == "check" {
			break
		}
		switch {
		case !all && m != nil && (e.lane >= 0 && e.lane != lane || e.message != nil && e.message.Key != m.Key):
		case e.message != nil:
			lines = append(lines, fmt.Sprintf("%12v %s: message %d (lane %d, %s, %q %s) %v",
				e.at.Round(ms), e.who, e.message.n, e.lane, e.message.Topic, e.message.Key, e.message.ailment, e.what))
		default:
			lines = append(lines, fmt.Sprintf("%12v %s: %T %+[3]v", e.at.Round(ms), e.who, e.what))
		}
	}
	if !all {
		lines = lines[max(0, len(lines)-25):]
	}
	if m != nil {
		lines = append(lines, fmt.Sprintf("message %d has lane %d, topic %s and key %q, and was committed at %v", m.n, lane, m.Topic, m.Key, m.committed.Sub(w.began)))
	}
	return strings.Join(lines, "\n")
}
