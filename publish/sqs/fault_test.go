package sqs_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/sqs"
)

// direct is an HTTP client that answers by itself, and so works in virtual time.
type direct func(request) (int, string)

func (d direct) Do(r *http.Request) (*http.Response, error) {
	got := request{Action: strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")}
	if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
		return nil, err
	}
	status, body := d(got)
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func (d direct) config() aws.Config {
	return aws.Config{Region: "eu-west-1", BaseEndpoint: new("http://sqs.test"), HTTPClient: d, Credentials: aws.AnonymousCredentials{}}
}

func refusing(code string) direct {
	return func(request) (int, string) { return http.StatusBadRequest, refusal(code, "") }
}

func TestWrongRegionKillsNothing(t *testing.T) {
	for grace, want := range map[time.Duration]string{0: "topic pauses", time.Minute: "never"} {
		bubble.Test(t, func(t *testing.T) {
			p := open(t, refusing("QueueDoesNotExist").config(), sqs.Config{MissingGrace: grace})
			var err error
			for range 20 {
				time.Sleep(time.Minute)
				err = p.Publish(t.Context(), to("orders"))[0]
			}
			if outcome(err) != want {
				t.Errorf("with a grace of %v: got %s: %v, want %s", grace, outcome(err), err, want)
			}
		})
	}
}

func TestQuotaIsMarked(t *testing.T) {
	for code, want := range map[string]bool{"ThrottlingException": true, "RequestThrottled": true, "KmsThrottled": true, "KmsDisabled": false} {
		err := open(t, refusing(code).config(), sqs.Config{}).Publish(t.Context(), to("orders"))[0]
		if passthrough.IsOverQuota(err) != want {
			t.Errorf("%s: got %v, want the mark: %v", code, err, want)
		}
	}
}

func TestFailingConnectionIsReplaced(t *testing.T) {
	var first atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first.CompareAndSwap(nil, r.RemoteAddr)
		if first.Load() == r.RemoteAddr {
			http.Error(w, refusal("InternalError", ""), http.StatusInternalServerError)
			return
		}
		_, _ = io.WriteString(w, `{"Successful":[{"Id":"0"}]}`)
	}))
	defer server.Close()
	p := open(t, aws.Config{Region: "eu-west-1", BaseEndpoint: &server.URL, Credentials: aws.AnonymousCredentials{}}, sqs.Config{})
	await.True(t, "a message to be accepted", func() bool { return p.Publish(t.Context(), to("orders"))[0] == nil })
}

func TestSourceOutlastsThrottling(t *testing.T) {
	for action, failures := range map[string]int{"ReceiveMessage": 3, "DeleteMessageBatch": 3, "GetQueueAttributes": 1000} {
		bubble.Test(t, func(t *testing.T) {
			const batches = 20
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var mu sync.Mutex
			deleted, attempts := 0, make(map[string]bool)
			server := direct(func(r request) (int, string) {
				time.Sleep(time.Second)
				mu.Lock()
				defer mu.Unlock()
				if r.Action == "ReceiveMessage" {
					attempts[r.ReceiveRequestAttemptID] = true
				}
				if r.Action == action && failures > 0 {
					failures--
					return refusing("ThrottlingException")(r)
				}
				if r.Action == "DeleteMessageBatch" {
					deleted++
				}
				if deleted == batches {
					stop()
				}
				return http.StatusOK, `{"Messages":[{"MessageId":"m","ReceiptHandle":"h","Body":"b"}]}`
			})
			source, err := sqs.NewSource(server.config(), sqs.SourceConfig{Account: account, Queue: "a.fifo", Readers: 1, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			var s sink
			err = source.Receive(ctx, &s)
			if deleted != batches || len(s.stored) != batches || len(attempts) != batches {
				t.Errorf("%s: got %v after %d attempt ids, %d batches and %d deletions, want %d of each", action, err, len(attempts), len(s.stored), deleted, batches)
			}
		})
	}
}

func TestLateMessageIsRecalled(t *testing.T) {
	suite.Recalls(t, open(t, direct(acceptAll).config(), sqs.Config{}), "orders")
}

func TestEncodingEndsWithTheContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	encoded := 0
	p := open(t, direct(acceptAll).config(), sqs.Config{Queue: func(topic string) string {
		encoded++
		cancel()
		return topic
	}})
	for _, err := range p.Publish(ctx, to("a", "b", "c")) {
		if outcome(err) != "again" || !errors.Is(err, context.Canceled) {
			t.Errorf("got %s: %v, want the context's error", outcome(err), err)
		}
	}
	if encoded != 1 {
		t.Errorf("%d messages were encoded, want 1", encoded)
	}
}

func TestCallDoesNotWaitForABusySDK(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		busyUntil := time.Now().Add(time.Minute)
		busy := direct(func(r request) (int, string) {
			time.Sleep(time.Until(busyUntil))
			return acceptAll(r)
		})
		p := open(t, busy.config(), sqs.Config{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		err := p.Publish(ctx, to("orders"))[0]
		if took := time.Since(began); took >= 2*time.Second || outcome(err) != "again" {
			t.Errorf("got %s after %v: %v, want a failure soon after the timeout", outcome(err), took, err)
		}
		if err := p.Publish(t.Context(), to("orders"))[0]; err != nil {
			t.Errorf("the next call has failed: %v", err)
		}
	})
}

func TestHangingLoginIsAnOutage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		config := direct(acceptAll).config()
		config.Credentials = aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
			<-ctx.Done()
			time.Sleep(time.Millisecond)
			return aws.Credentials{}, ctx.Err()
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := open(t, config, sqs.Config{}).Publish(ctx, to("orders"))[0]
		if outcome(err) != "outage" {
			t.Errorf("got %s: %v, want an outage", outcome(err), err)
		}
	})
}
