package prove

import (
	"testing"
)

// A relay process's log reveals its first poll.
func TestBenchRelayLog(t *testing.T) {
	polled := make(chan struct{})
	l := relayLog{polled: polled}
	say := func(text string) {
		t.Helper()
		if n, err := l.Write([]byte(text)); n != len(text) || err != nil {
			t.Fatalf("Write = %d, %v, want %d, nil", n, err, len(text))
		}
	}
	say("time=1 level=INFO msg=\"relay started\" engine=x\ntime=2 level=DEBUG msg=pol")
	select {
	case <-polled:
		t.Fatal("a poll is reported before its line is complete")
	default:
	}
	say("led lanes=0\n")
	<-polled
	for range 1000 {
		say("time=3 level=DEBUG msg=polled lanes=0\n")
	}
	if len(l.before) > 0 {
		t.Errorf("%d bytes of the log are kept after the first poll, want none", len(l.before))
	}
}
