package webhook

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// verdict converts an HTTP response into the message's result: nil, or an error classified for the relay.
// It shortens a Retry-After to longest.
func verdict(answer *http.Response, longest time.Duration) error {
	status := answer.StatusCode
	if status >= 200 && status < 300 {
		return nil
	}
	var err error = statusError(status)
	if remedy, ok := refusals[status]; ok {
		return relay.Permanent(fmt.Errorf("%w: %s and requeue the message, or discard it", err, remedy))
	}
	if remedy := remedy(status); remedy != "" {
		err = fmt.Errorf("%w: %s", err, remedy)
	}
	gateway := status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
	delay := retryAfter(answer.Header, time.Now(), longest)
	if delay > 0 {
		err = relay.RetryAfter(fmt.Errorf("%w (Retry-After %v)", err, delay), delay)
	}
	switch {
	case gateway, status == http.StatusTooManyRequests && delay > 0:
		return relay.Unavailable(err)
	case delay > 0:
		return err // the delay applies only to this message
	case status == http.StatusTooManyRequests:
		return relay.Backpressure(err)
	case status >= 300 && status < 500:
		return relay.Unavailable(ambiguousError{err})
	}
	return err
}

// ambiguousError is an answer that may concern the whole endpoint or only some messages.
type ambiguousError struct{ error }

// statusError is an answer other than 2xx.
type statusError int

func (e statusError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("endpoint answered %d %s", int(e), http.StatusText(int(e))))
}

func (e statusError) Is(target error) bool { return e == http.StatusGone && target == ErrGone }

// delayed returns the error for a message that must wait for the rest of an earlier answer's Retry-After.
func delayed(rest time.Duration) error {
	err := fmt.Errorf("not sent, because the endpoint's Retry-After lasts another %v", rest.Round(time.Millisecond))
	return relay.Backpressure(relay.RetryAfter(err, rest))
}

// refusals maps each status that fails a message permanently to its remedy.
var refusals = map[int]string{
	http.StatusBadRequest:            "fix the endpoint",
	http.StatusGone:                  "give another url",
	http.StatusRequestEntityTooLarge: "raise the endpoint's size limit",
	http.StatusUnsupportedMediaType:  "use a mode that the endpoint supports",
	http.StatusUnprocessableEntity:   "fix the endpoint",
}

// remedy returns advice for a status that points to a fault of the endpoint, or "" if it has none.
func remedy(status int) string {
	switch {
	case status >= 300 && status < 400:
		return "redirects are not followed, give the final url"
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return "correct the authorization or the signing key"
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		return "if this lasts, correct the url"
	case status == http.StatusRequestHeaderFieldsTooLarge:
		return "raise the endpoint's limit, or use the structured mode"
	}
	return ""
}

// retryAfter returns the delay that a response requests, up to most, or 0. A date is relative to the
// response's Date header, since clocks may differ.
func retryAfter(h http.Header, now time.Time, most time.Duration) time.Duration {
	text := strings.TrimSpace(h.Get("Retry-After"))
	if text == "" {
		return 0
	}
	if strings.Trim(text, "0123456789") == "" {
		seconds, err := strconv.ParseInt(text, 10, 64)
		if err != nil || seconds > int64(most/time.Second) { // too large a number
			return most
		}
		return time.Duration(seconds) * time.Second
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date
	}
	return max(0, min(at.Sub(now), most))
}
