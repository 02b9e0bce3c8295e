package conformance

import "testing"

func TestUncountedMessageIsNotAtRest(t *testing.T) {
	target, err := fileTarget(t, "").withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	res := run(t.Context(), &target, &Scenario{run: func(t *trial) {
		t.enqueue("a", 1)
		t.operator = t.second() // its counts miss the message
		if s, resting := t.statsAtRest(); resting || s.Ready != 0 {
			t.fail("resting = %t with %d messages counted, want false with 0", resting, s.Ready)
		}
	}})
	if res.Status != Passed {
		t.Error(res)
	}
}
