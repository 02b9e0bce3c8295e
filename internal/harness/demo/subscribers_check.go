package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
)

// SubscribersReport is what the check of a producer and its subscribers found.
type SubscribersReport struct {
	OK      bool    `json:"ok"`
	Engine  string  `json:"engine"`
	Seed    uint64  `json:"seed"`
	Seconds float64 `json:"seconds"`

	// These fields are as in [Report].
	Committed    int      `json:"committed"`
	RolledBack   int      `json:"rolled_back"`
	RelaysKilled int      `json:"relays_killed"`
	Broken       []string `json:"broken"`
	Folder       string   `json:"folder,omitempty"`
	Prefix       string   `json:"prefix,omitempty"`

	Subscribers []SubscriberReport `json:"subscribers"`
}

// SubscriberReport is the report of one subscriber.
type SubscriberReport struct {
	Name   string `json:"name"`
	Engine string `json:"engine"`
	// CaughtUp counts the committed changes that it lacked when it last started.
	CaughtUp int `json:"caught_up"`
	// Effects counts the changes that it has applied.
	Effects int `json:"effects"`

	// These counts of effects must be 0; see [Report].
	Lost       int `json:"lost"`
	Repeated   int `json:"repeated"`
	Unexpected int `json:"unexpected"`
	OutOfOrder int `json:"out_of_order"`
}

// subscriberEvidence is the final content of a subscriber's database.
type subscriberEvidence struct {
	SubscriberReport // without the counts of effects
	effects          []change
	left             outbox.Stats // a loss leaves its notice here
}

// report reads all databases, checks them and describes the run.
func (s *subscribersDemo) report(ctx context.Context, killed int) (SubscribersReport, error) {
	var producer evidence
	var all []subscriberEvidence
	for _, v := range s.subscribers {
		var err error
		if producer, err = v.collect(ctx); err != nil {
			return SubscribersReport{}, fmt.Errorf("%s: %w", v.name, err)
		}
		left, err := v.far.Stats(ctx)
		if err != nil {
			return SubscribersReport{}, fmt.Errorf("%s: %w", v.name, err)
		}
		all = append(all, subscriberEvidence{SubscriberReport{Name: v.name, Engine: v.far.Dialect().Name(), CaughtUp: v.caughtUp}, producer.effects, left})
	}
	r := checkSubscribers(producer, all)
	r.Engine, r.Seed, r.Seconds, r.RelaysKilled = s.shop.Dialect().Name(), s.Seed, time.Since(s.started).Seconds(), killed
	if s.Keep {
		r.Folder, r.Prefix = s.folder, s.prefix
	}
	return r, nil
}

// checkSubscribers compares the committed changes with the effects of each subscriber.
func checkSubscribers(producer evidence, subscribers []subscriberEvidence) SubscribersReport {
	own := Report{Broken: []string{}}
	committed := checkBusiness(producer, &own)
	checkEmpty(producer.left, &own)
	r := SubscribersReport{Committed: own.Committed, RolledBack: own.RolledBack, Broken: own.Broken}
	owed := make(map[string]event, len(committed)) // the outbox is the only copy, so every committed message counts as published
	for id := range committed {
		owed[id] = event{}
	}
	for _, v := range subscribers {
		var found Report
		checkEffects(v.effects, committed, owed, &found)
		checkEmpty(v.left, &found)
		v.Effects, v.Lost, v.Repeated = found.Effects, found.EffectsLost, found.EffectsRepeated
		v.Unexpected, v.OutOfOrder = found.EffectsUnexpected, found.EffectsOutOfOrder
		r.Subscribers = append(r.Subscribers, v.SubscriberReport)
		for _, broken := range found.Broken {
			r.Broken = append(r.Broken, v.Name+": "+broken)
		}
	}
	r.OK = len(r.Broken) == 0
	return r
}
