package publishtest

var duplicateScenarios = []Scenario{
	{
		Name:    "Duplicate/IsSuccess",
		Promise: "a message that is published again, because an answer was lost, is accepted again",
		run:     duplicateIsSuccess,
	},
	{
		Name:    "Duplicate/ArrivesOnce",
		Promise: "a message that is published twice arrives once where the broker removes duplicates, across its restart too",
		Needs:   []Need{Duplicates},
		run:     duplicateArrivesOnce,
	},
	{
		Name:    "Duplicate/OnlyARepeatIsDropped",
		Promise: "messages with one id all arrive if their sources or topics differ, as those of two tenants may",
		Needs:   []Need{Duplicates},
		run:     onlyARepeatIsDropped,
	},
	{
		Name:    "Duplicate/ReplayGetsThrough",
		Promise: "a message that an operator replays arrives again, under the same id and marked as a replay",
		run:     replayGetsThrough,
	},
}

func duplicateIsSuccess(t *trial) {
	p, topic := t.publisher(), t.Topic()
	m := t.Message(topic, "key")
	m.Headers = map[string]string{"a": "b"}
	t.accept(p, m)
	m.Attempt++
	t.accept(p, m)
	m.Attempt++
	m.Epoch++ // after another relay took over
	t.accept(t.publisher(), m)
	t.awaitAll(topic, m)
}

func duplicateArrivesOnce(t *trial) {
	p, topic := t.publisher(), t.Topic()
	ms := t.messages(topic, 10)
	t.accept(p, ms...)
	for i := range ms {
		ms[i].Attempt++
	}
	t.accept(p, ms...)
	if t.target.lacks([]Need{Crash}) == "" {
		t.Kill()()
		t.deliver(p, ms...)
	}
	t.awaitAll(topic, ms...)
	got := t.allArrived(topic)
	for i := range ms {
		if n := count(got, ms[i].ID); n != 1 {
			t.Errorf("message %d was published several times and arrived %d times", i+1, n)
		}
	}
}

func onlyARepeatIsDropped(t *trial) {
	p, topics := t.publisher(), []string{t.Topic(), t.Topic()}
	sources := []string{"/tenants/1", "/tenants/2"}
	m := t.Message("", "key")
	for _, m.Topic = range topics {
		for _, m.Source = range sources {
			t.accept(p, m)
		}
	}
	for _, topic := range topics {
		t.await(topic, "one id from two sources", func(got []Received) bool { return count(got, m.ID) >= len(sources) })
	}
}

func replayGetsThrough(t *trial) {
	p, topic := t.publisher(), t.Topic()
	m := t.Message(topic, "key")
	t.accept(p, m)
	for replay := 1; replay <= 2; replay++ {
		m.Replay, m.Attempt = replay, 1
		t.accept(p, m)
		m.Attempt++
		t.accept(p, m)
	}
	t.await(topic, "a message and its two replays", func(got []Received) bool {
		marks := make(map[int]bool)
		for i := range got {
			if got[i].ID == m.ID {
				marks[got[i].Replay] = true
			}
		}
		return marks[0] && marks[1] && marks[2]
	})
	if n := count(t.allArrived(topic), m.ID); t.target.Deduplicates && n != 3 {
		t.Errorf("a message and its two replays, each published twice, arrived %d times instead of 3", n)
	}
}
