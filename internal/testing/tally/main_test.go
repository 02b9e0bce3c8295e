package main

import (
	"bytes"
	"encoding/json"
	"log"
	"strings"
	"testing"
)

func TestTally(t *testing.T) {
	for _, c := range []struct {
		name   string
		events string // each is action:package:test:output
		want   string
		fails  bool
	}{
		{"Passed", "start:p output:p:A:noise pass:p:A skip:p:B output:p::ok pass:p", "ok\t1 passed, 1 skipped", false},
		{"Slow", "start:p pass:p:A/noise pass:p:A pass:p", "slow\tA\t20s", false},
		{"AllSkipped", "start:p skip:p:A pass:p", "0 passed, 1 skipped", true},
		{"AllSubtestsSkipped", "start:p skip:p:A/b/c pass:p:A pass:p", "0 passed, 1 skipped", true},
		{"OnePackageRanNothing", "start:p start:q pass:p:A pass:p pass:q", "0 passed, 0 skipped", true},
		{"NoTestFiles", "start:p pass:p:A pass:p start:q skip:q", "", true},
		{"NoPackage", "", "", true},
		{"Failed", "start:p output:p:A:cause output:p:B:noise skip:p:B fail:p:A fail:p", "cause", true},
		{"TimedOut", "start:p output:p:A:stack fail:p", "stack", true},
		{"DoesNotCompile", "build-output:::undefined build-fail start:p fail:p", "undefined", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var in, out bytes.Buffer
			for text := range strings.FieldsSeq(c.events) {
				parts := strings.Split(text+":::", ":")
				err := json.NewEncoder(&in).Encode(event{parts[0], parts[1], parts[2], parts[3], slow})
				if err != nil {
					t.Fatal(err)
				}
			}
			err := tally(&in, log.New(&out, "", 0), false)
			if (err != nil) != c.fails {
				t.Errorf("tally = %v, want an error: %t", err, c.fails)
			}
			got := out.String()
			if !strings.Contains(got, c.want) || strings.Contains(got, "noise") {
				t.Errorf("tally printed %q, want %q and no noise", got, c.want)
			}
		})
	}
}
