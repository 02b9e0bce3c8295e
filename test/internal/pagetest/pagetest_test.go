package pagetest

import (
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

const page = `# Title

    before

## Steps

1. A step.
   - A list in it,
     which goes on.

       one |
         two \
         three
       $ count
       12 found in 1m3s, 0 missing
       next: …

    left

### Below

    after
`

func TestSectionHasItsOwnCommands(t *testing.T) {
	p := Section(t, cmdtest.File(t, page), "Steps")
	if got, want := p.Block("count"), []string{"one | two three", "count"}; !slices.Equal(got, want) {
		t.Errorf("the block has %q, want %q", got, want)
	}
	if got := p.Left(); !slices.Equal(got, []string{"left"}) {
		t.Errorf("%q are left, want only the last command", got)
	}
}

func TestOutputMatchesByShape(t *testing.T) {
	r := Section(t, cmdtest.File(t, page), "Steps").Recipe("count")
	for printed, want := range map[string]string{
		"hello\n1,300  found in 20ms, 0 missing\nmore\nnext: rest": "",
		"0 found in 2s, 0 missing\nnext: rest":                     "",
		"12 found in 1m3s, 10 missing\nnext: rest":                 r.Output[0],
		"12 lost in 1m3s, 0 missing\nnext: rest":                   r.Output[0],
		"next: rest\n12 found in 1m3s, 0 missing":                  r.Output[1],
	} {
		if got := r.Lacks(printed); got != want {
			t.Errorf("%q lacks %q, want %q", printed, got, want)
		}
	}
}
