package prove

import (
	"strings"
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
	say("the end")
	if n := len(l.last); n > 4<<10 || !strings.HasSuffix(string(l.last), "the end") {
		t.Errorf("the log's tail has %d bytes and ends in %s, want at most 4 KiB and the last text written", n, l.last[max(0, n-20):])
	}
}
