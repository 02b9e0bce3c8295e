package frozen

import "testing"

// Released relays have stored these texts, and still read them. If this test fails, change the code back.
func TestTextsAreFrozen(t *testing.T) {
	for _, tt := range []struct {
		written, stored string
		kind, withCause ReasonKind
		failure         bool
	}{
		{"", "", NoReason, Failed, false},
		{ShelvedText, "it waits for a pause or a pace", Shelved, Failed, false},
		{UnreleasedText, "its lane was not released", Unreleased, Failed, false},
		{BegunText, "a try began after its lane was taken over", Begun, Failed, false},
		{CrashedText, "the process ended while it was being published or handled", Crashed, Failed, true},
		{SetAsidePrefix, "topic is set aside", SetAside, SetAside, true},
		{BacklogText, "topic is set aside: its handler has a backlog, and other types pass it", SetAside, SetAside, true},
		{SlowText, "topic is set aside: its publishes are slow or fail", SetAside, SetAside, true},
		{SplitPrefix, "its batch failed", Split, Split, true},
		{RequeuedPrefix, "undecodable, and waits an hour for a running receiver to decode it again: ", Requeued, Requeued, true},
	} {
		if tt.written != tt.stored {
			t.Errorf("relays write %q, but released ones read %q", tt.written, tt.stored)
		}
		for text, want := range map[string]ReasonKind{
			tt.stored:                    tt.kind,
			tt.stored + ": a cause":      tt.withCause,
			"a broker says " + tt.stored: Failed,
		} {
			if got := KindOf(text); got != want {
				t.Errorf("KindOf(%q) = %d, want %d", text, got, want)
			}
		}
		if got := tt.kind.IsFailure(); got != tt.failure {
			t.Errorf("IsFailure of %q = %v, want %v", tt.stored, got, tt.failure)
		}
	}
}
