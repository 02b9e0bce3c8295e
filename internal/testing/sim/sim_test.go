package sim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/memory"
)

func TestMain(m *testing.M) { bubble.Main(m) }

// everydaySeeds is where TestFixedSeeds ends and TestMoreFixedSeeds begins.
const everydaySeeds = 40

// runRange runs a range of seeds, and every second one also with an operator.
func runRange(t *testing.T, from, to uint64) {
	for seed := from; seed < to; seed++ {
		if run(t, seed); seed%2 == 0 {
			run(t, firstControlled+seed)
		}
	}
}

func TestFixedSeeds(t *testing.T) {
	runRange(t, 0, everydaySeeds)
	for seed := range uint64(6) {
		run(t, firstBulk+seed)
		run(t, firstTenants+seed)
	}
	for seed := range uint64(12) {
		run(t, firstInstances+seed)
	}
	// These seeds cover cases that few random seeds reach.
	for _, seed := range []uint64{
		297472545575,  // a killed relay that is still listed
		524883700230,  // marks whose answers are lost
		960202969547,  // a retry behind those of a topic that hangs, with one call a turn
		441609693431,  // a handler that never returns
		716322082724,  // probes that fail without a call, since earlier calls never return
		722632511029,  // a sweep that voids a lane's first read, while a round is under way
		1298534569257, // a call that outlasts a pause of the whole outbox
		429743367269,  // a lane that is released long after its failing messages have died
	} {
		run(t, seed)
	}
}

func TestMoreFixedSeeds(t *testing.T) {
	level.Long(t, "runs 336 further seeds")
	runRange(t, everydaySeeds, 200)
	for seed := uint64(6); seed < 30; seed++ {
		run(t, firstBulk+seed)
		run(t, firstTenants+seed)
	}
	for seed := uint64(12); seed < 60; seed++ {
		run(t, firstInstances+seed)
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
		seed := rand.Uint64N(firstBulk + firstBulk/10)
		if seed >= firstBulk && seed%2 == 1 {
			seed += firstTenants - firstBulk
		}
		if seed < firstControlled && seed%3 == 0 {
			seed += firstInstances
		}
		run(t, seed)
	}
}

// A seed repeats its run exactly: the same relays try the same messages at the same times.
func TestSeedRepeats(t *testing.T) {
	for seed := range uint64(level.Load(8, 2)) {
		seed += seed % 2 * firstControlled
		if first, second := run(t, seed), run(t, seed); !slices.Equal(first, second) {
			i := 0
			for i < min(len(first), len(second))-1 && first[i] == second[i] {
				i++
			}
			t.Errorf("two runs of seed %d differ:\n%s\n%s", seed, first[i], second[i])
		}
	}
}

// run runs a seed, and returns what the broker saw.
func run(t *testing.T, seed uint64) (tries []string) {
	t.Helper()
	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t, seed)
			w.live()
			if w.failure != "" {
				t.Errorf("OUTBOX_SIM_SEED=%d fails %s\n%v\n%s", seed, w.failure, w.plan, w.recent(testing.Verbose()))
			}
			for _, e := range w.history {
				if e.what == "accepted" || e.what == "fails" && e.message != nil {
					tries = append(tries, fmt.Sprint(e.at, " ", e.who, " ", e.message.n))
				}
			}
		})
	})
	return tries
}

const (
	stormFor = 6 * time.Second
	tick     = 100 * ms
	// longest limits a run's duration. It ends a run in which a key makes progress, but too slowly to catch up.
	longest = 3 * time.Minute
)

// live runs three phases: the temporary faults, traffic during the lasting faults, and recovery.
func (w *world) live() {
	for i := range w.Poisons {
		w.send("well0", fmt.Sprint("poison", i), w.Poison, 0, false)
	}
	for range min(w.SickTopics, 10) {
		w.sendSick()
	}
	w.sendBulk()
	w.beginControls()
	for i := range w.Relays {
		w.start(i)
	}
	if len(w.Storm) > 0 {
		w.mu.Lock()
		w.disturb(stormFor + w.Config.Lease*5/2)
		w.mu.Unlock()
	}
	strikes := make(map[time.Duration][]string)
	for _, fault := range w.Storm {
		at := tick * time.Duration(w.rand.IntN(int(stormFor/tick)))
		strikes[at] = append(strikes[at], fault)
	}
	burstAt := tick * time.Duration(w.rand.IntN(100))
	mortal := w.Poison == refuses || w.Poison == rejects || w.Poison == kills
	least := max(20*time.Second, w.calm.Sub(w.began)+5*time.Second)
	if w.Config.PublishTimeout > 2*time.Second || w.LastingOutage || w.Overload || w.OnlySickRelay || w.Faultless {
		least = 40 * time.Second
	}
	for at, more := time.Duration(0), true; more; at += tick {
		for _, fault := range strikes[at] {
			w.strike(fault)
		}
		if w.restartKilled(); w.Churn && at < 15*time.Second && w.rand.IntN(30) == 0 {
			w.churn()
		}
		w.produce(at, at == burstAt)
		w.operate(at)
		for range 4 {
			time.Sleep(tick / 4)
			// Keep one key busy, so that it is always in the window. Skip this for the smallest
			// batch, which cannot keep up.
			if synctest.Wait(); w.Keys == 2 && w.Gap == tick && w.Config.Batch > 4 && at < 30*time.Second {
				w.send("well0", "key0", sound, 0, false)
			}
		}
		w.mu.Lock()
		waits, lives := w.checkProgress(w.began.Add(least)) && !w.Overload, mortal && w.poisonLives()
		if w.checkSickRelay(); lives && at == longest && w.Poison == kills {
			w.fail(w.messages[0], "a message still kills its relays")
		}
		more = w.failure == "" && at < longest && (at < least || waits || lives)
		w.mu.Unlock()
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
	for i := 0; at == time.Second && i < w.Rush; i++ {
		w.send("well0", fmt.Sprint("rush", i), sound, 0, false)
	}
	for sent := 0; w.Overload && sent <= len(w.processes)*w.slots()*int(tick)/int(w.Latency); {
		if key := fmt.Sprint("heavy", w.rand.Uint32()); dialect.LaneOfKey(dialect.KeyHash(key), w.Lanes)%2 == 0 {
			sent++
			w.send("well0", key, sound, 0, false)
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
	w.endControls()
	w.store.Mu.Lock()
	parkings := w.store.Parkings
	w.store.Mu.Unlock()
	w.mu.Lock()
	w.checkWrites(parkings)
	w.note(-1, nil, "all", "cured")
	failed := w.failure != ""
	w.mu.Unlock()
	close(w.cured)
	end := time.Now().Add(6*w.Config.BreakerMax + 3*w.Config.PublishTimeout + 10*time.Second + times(len(w.messages), w.Latency+w.BulkCall+20*ms))
	for !failed && w.pending() && time.Now().Before(end) {
		w.restartKilled()
		time.Sleep(5 * tick)
		synctest.Wait()
	}
	for _, p := range w.processes {
		p.stop()
	}
	w.jobs.Wait()
	time.Sleep(time.Minute) // let abandoned calls end
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkEnd()
	w.checkOwnMessages()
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
				e.at.Round(ms), e.who, e.message.n, e.lane, e.message.class, e.message.Key, e.message.ailment, e.what))
		default:
			lines = append(lines, fmt.Sprintf("%12v %s: %T %+[3]v", e.at.Round(ms), e.who, e.what))
		}
	}
	if !all {
		lines = lines[max(0, len(lines)-25):]
	}
	if m != nil {
		lines = append(lines, fmt.Sprintf("message %d has lane %d, topic %s and key %q, and was committed at %v", m.n, lane, m.class, m.Key, m.committed.Sub(w.began)))
	}
	return strings.Join(lines, "\n")
}
