package incidents

import "testing"

// A shop that only restarts keeps the rules, so what the other tests find comes from their incidents.
func TestNoIncident(t *testing.T) {
	for name, o := range map[string]options{"subscribers": {}, "Redis with revisions": {source: fromRedis, revisions: true}} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, o)
			s.billing.stop()
			s.flow()
			s.billing.start()
			s.judge()
		})
	}
}
