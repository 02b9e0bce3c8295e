package demo

import (
	"slices"
	"strings"
	"testing"
)

// The check must blame the one subscriber that is at fault, for exactly its fault.
func TestSubscribersSabotageIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		sabotage func(*subscriberEvidence)
		want     SubscriberReport
	}{
		"lost":         {func(v *subscriberEvidence) { v.effects = v.effects[:5] }, SubscriberReport{Effects: 5, Lost: 1}},
		"repeated":     {func(v *subscriberEvidence) { v.effects = append(v.effects, v.effects[5]) }, SubscriberReport{Effects: 7, Repeated: 1}},
		"rolled back":  {func(v *subscriberEvidence) { v.effects = append(v.effects, change{id(9, 9), 1, 4}) }, SubscriberReport{Effects: 7, Unexpected: 1}},
		"out of order": {func(v *subscriberEvidence) { slices.Reverse(v.effects[:3]) }, SubscriberReport{Effects: 6, OutOfOrder: 1}},
		"dead":         {func(v *subscriberEvidence) { v.left.Dead = 1 }, SubscriberReport{Effects: 6}},
	} {
		t.Run(name, func(t *testing.T) {
			all := []subscriberEvidence{{effects: sound().effects}, {effects: sound().effects}}
			all[1].Name, c.want.Name = "second", "second"
			if r := checkSubscribers(sound(), all); !r.OK {
				t.Fatalf("without sabotage, the check found %q", r.Broken)
			}
			c.sabotage(&all[1])
			r := checkSubscribers(sound(), all)
			if want := []SubscriberReport{{Effects: 6}, c.want}; !slices.Equal(r.Subscribers, want) {
				t.Errorf("got  %+v\nwant %+v", r.Subscribers, want)
			}
			if r.OK || len(r.Broken) != 1 || !strings.HasPrefix(r.Broken[0], "second: ") {
				t.Errorf("got OK %t and %q, want one broken promise of the second subscriber", r.OK, r.Broken)
			}
		})
	}
}
