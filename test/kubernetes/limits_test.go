package kubernetes

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestManifestsLimitTheHeap(t *testing.T) {
	const code = 64 // MiB of a process that GOMEMLIMIT does not count
	page := cmdtest.ReadFile(t, "../../docs/operate/sizing.md")
	for _, file := range []string{"relay.yaml", "consumer.yaml"} {
		t.Run(file, func(t *testing.T) {
			c := readContainer(t, file)
			heap, request, limit := c.getenv("GOMEMLIMIT"), c.Resources.Requests.Memory, c.Resources.Limits.Memory
			if mebibytes(t, request, "Mi") < mebibytes(t, heap, "MiB")+code {
				t.Errorf("the request is %s, want %d MiB more than the GOMEMLIMIT of %s", request, code, heap)
			}
			if mebibytes(t, limit, "Mi") < mebibytes(t, request, "Mi") {
				t.Errorf("the limit is %s, want at least the request of %s", limit, request)
			}
			for _, size := range []string{heap, request, limit} {
				if !strings.Contains(page, "`"+size+"`") {
					t.Errorf("docs/operate/sizing.md does not name %s", size)
				}
			}
		})
	}
}
