package pubsub

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/relay"
)

// These are the statuses that have a meaning of their own here.
const (
	denied       = "PERMISSION_DENIED"
	exhausted    = "RESOURCE_EXHAUSTED"
	invalid      = "INVALID_ARGUMENT"
	notFound     = "NOT_FOUND"
	precondition = "FAILED_PRECONDITION"
	timedOut     = "DEADLINE_EXCEEDED"
)

// A refusalError is an answer other than 200.
type refusalError struct {
	code            int
	status, message string // both are empty unless Pub/Sub itself has answered
}

func newRefusal(code int, answer []byte) *refusalError {
	var body struct {
		Error struct {
			Status, Message string
			Details         []struct{ Reason string }
		}
	}
	_ = json.Unmarshal(answer, &body) // a proxy may answer in HTML
	r := &refusalError{code, body.Error.Status, body.Error.Message}
	if r.status == invalid { // this message may quote the request
		r.message = ""
		for _, d := range body.Error.Details {
			r.message = cmp.Or(r.message, d.Reason)
		}
	}
	return r
}

func (r *refusalError) Error() string {
	switch {
	case r.status == "" && r.code < 500:
		return fmt.Sprintf("the answer is HTTP %d, and not from Pub/Sub: check the endpoint and any proxy", r.code)
	case r.status == "":
		return fmt.Sprintf("the answer is HTTP %d", r.code)
	case r.message == "":
		return text.Clip(r.status, 300)
	}
	return text.Clip(r.status+": "+strings.TrimSuffix(strings.Join(strings.Fields(r.message), " "), "."), 300)
}

// status returns the status with which Pub/Sub has refused a request, or "" for other errors.
func status(err error) string {
	if r, ok := errors.AsType[*refusalError](err); ok {
		return r.status
	}
	return ""
}

// isPassing reports whether the same request may soon succeed. A refused token is renewed for it.
func isPassing(err error) bool {
	r, answered := errors.AsType[*refusalError](err)
	if !answered {
		return err != nil
	}
	const canceled = 499
	switch r.code {
	case http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests, canceled:
		return true
	}
	return r.code >= http.StatusInternalServerError
}

// explain classifies the error of a request that has published to a topic, and adds its remedy.
func (p *Publisher) explain(ctx context.Context, name string, err error) error {
	if r, ok := errors.AsType[*refusalError](err); ok && r.code == http.StatusRequestEntityTooLarge {
		return relay.Permanent(errors.New("the message is above a proxy's limit (HTTP 413): raise that, or store the payload elsewhere"))
	}
	switch status(err) {
	case invalid:
		return relay.Permanent(fmt.Errorf("%w: check the message against the topic's schema", err))
	case notFound:
		return p.absent(name, "no such topic")
	case denied:
		return relay.Backpressure(fmt.Errorf("%w: grant roles/pubsub.publisher on the topic", err))
	case exhausted:
		return passthrough.OverQuota(relay.Backpressure(err))
	case precondition:
		return relay.Backpressure(err)
	}
	return outage(ctx, err)
}

// outage marks err as an outage, unless ctx has ended. The relay knows best why that happened.
func outage(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return err
	}
	return relay.Unavailable(err)
}

// absent returns the error for a topic that keeps no messages.
func (p *Publisher) absent(name, what string) error {
	return p.missing.Missing(name, fmt.Errorf("project %s has %s: create the topic with a subscription, then requeue any dead messages", p.api.project, what))
}
