//go:build released

package main

import (
	"context"
	"errors"
)

// openSubscription stands in for the real one when bench/compare builds against a release without subscribers.
func openSubscription(ourFanout) fanoutOpener {
	return func(context.Context, *subscriberTrial) (*fanout, error) { return nil, errors.ErrUnsupported }
}
