package detach_test

import (
	"context"
	"testing"

	"github.com/outbox-suite/outbox/internal/helpers/detach"
)

func TestWorkEndsOnlyWithTheServer(t *testing.T) {
	server, stop := context.WithCancel(t.Context())
	defer stop()
	request, leave := context.WithCancel(detach.Limit(server))
	work, cancel := detach.Context(request)
	defer cancel()
	leave()
	if work.Err() != nil {
		t.Error("the work has ended with its request")
	}
	stop()
	<-work.Done()
}
