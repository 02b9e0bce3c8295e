package sqs_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/sqs"
	"github.com/outbox-suite/outbox/relay"
)

const account = "123456789012"

// A request is what the tests need of any request.
type request struct {
	Action, QueueURL, ReceiveRequestAttemptID string
	Entries                                   []struct{ ID, MessageBody string }
}

// serve returns the configuration for a server that answers with a status and a body.
func serve(t *testing.T, answer func(request) (int, string)) aws.Config {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got := request{Action: strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")}
		if json.NewDecoder(r.Body).Decode(&got) == nil {
			status, body := answer(got)
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}))
	t.Cleanup(server.Close)
	return aws.Config{Region: "eu-west-1", BaseEndpoint: &server.URL, RetryMaxAttempts: 3, Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: "MADEUP", SecretAccessKey: "secret", SessionToken: "hunter2"}, nil
	})}
}

func refusal(code, message string) string {
	return fmt.Sprintf(`{"__type":"com.amazonaws.sqs#%s","message":%q}`, code, message)
}

func acceptAll(r request) (int, string) {
	var ids []string
	for _, e := range r.Entries {
		ids = append(ids, `{"Id":"`+e.ID+`"}`)
	}
	return http.StatusOK, `{"Successful":[` + strings.Join(ids, ",") + `]}`
}

func open(t *testing.T, config aws.Config, cfg sqs.Config) *sqs.Publisher {
	t.Helper()
	cfg.Account = account
	p, err := sqs.New(config, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func to(topics ...string) (messages []relay.Message) {
	for _, topic := range topics {
		messages = append(messages, relay.Message{Message: outbox.Message{Topic: topic, Type: "tried"}})
	}
	return messages
}

func outcome(err error) string {
	switch {
	case err == nil:
		return "accepted"
	case relay.IsPermanent(err):
		return "never"
	case relay.IsBackpressure(err):
		return "topic pauses"
	case relay.IsUnavailable(err):
		return "outage"
	}
	return "again"
}

func TestAnswers(t *testing.T) {
	failed := func(code string, senderFault bool) string {
		return fmt.Sprintf(`{"Failed":[{"Id":"0","Code":%q,"SenderFault":%v}]}`, code, senderFault)
	}
	for _, c := range []struct {
		status           int
		body, want, says string
	}{
		{200, `{}`, "again", "does not name"},
		{200, `{"Successful":[{"Id":"7"}]}`, "again", "does not name"},
		{200, `{"Successful":[{"Id":"0","MD5OfMessageBody":"00"}]}`, "outage", "checksum"},
		{200, failed("InvalidMessageContents", true), "never", "InvalidMessageContents"},
		{200, failed("Novel", false), "outage", "Novel"},
		{200, failed("Novel", true), "again", "Novel"},
		{400, refusal("QueueDoesNotExist", ""), "topic pauses", "create it"},
		{400, refusal("AWS.SimpleQueueService.NonExistentQueue", ""), "topic pauses", "queue orders.fifo"},
		{400, refusal("InvalidParameterValueException", "Reason: Message must be shorter than 1024 bytes."), "never", "1024 bytes"},
		{400, refusal("InvalidParameterValue", "MessageGroupId is invalid"), "topic pauses", "MessageGroupId"},
		{400, refusal("RequestThrottled", ""), "topic pauses", "quota"},
		{400, refusal("KmsDisabled", ""), "topic pauses", "kms:GenerateDataKey"},
		{400, refusal("AccessDeniedException", ""), "topic pauses", "grant sqs:SendMessage"},
		{403, refusal("SignatureDoesNotMatch", "x-amz-security-token:hunter2"), "outage", "credentials"},
		{403, refusal("Novel", "first line\nx-amz-security-token:hunter2"), "topic pauses", "first line"},
		{503, refusal("Novel", ""), "outage", "Novel"},
		{404, "", "outage", "404"},
		{413, "HTTP content length exceeded 1662976 bytes.", "never", "413"},
		{413, "", "never", "413"},
		{502, "<html>", "outage", "502"},
	} {
		var requests atomic.Int32
		p := open(t, serve(t, func(request) (int, string) { requests.Add(1); return c.status, c.body }), sqs.Config{})
		err := p.Publish(t.Context(), to("orders"))[0]
		if text := fmt.Sprint(err); outcome(err) != c.want || !strings.Contains(text, c.says) || !strings.Contains(text, `"orders"`) || strings.Contains(text, "hunter2") {
			t.Errorf("%d %s: got %s: %v, want %s with the topic and %q", c.status, c.body, outcome(err), err, c.want, c.says)
		}
		if n := requests.Load(); n != 1 {
			t.Errorf("%d %s: %d requests, want 1", c.status, c.body, n)
		}
	}
}

func TestFailedLoginIsAnOutage(t *testing.T) {
	for _, failure := range []error{
		&smithy.OperationError{ServiceID: "STS", Err: &smithy.GenericAPIError{Code: "NotFound"}},
		&smithy.GenericAPIError{Code: "InvalidIdInRequest"}, // from the endpoint of a task or pod
		&smithy.GenericAPIError{Code: "NotFound"},
		errors.New(`process provider error: parse failed of process output: Welcome {"SecretAccessKey":"hunter2"}, error: invalid character`),
	} {
		config := serve(t, acceptAll)
		config.Credentials = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return aws.Credentials{}, failure })
		err := open(t, config, sqs.Config{MissingGrace: -1}).Publish(t.Context(), to("orders"))[0]
		if text := fmt.Sprint(err); outcome(err) != "outage" || !strings.Contains(text, "AWS_PROFILE") || strings.Contains(text, "hunter2") {
			t.Errorf("got %s: %v, want an outage with the remedy, and no secret", outcome(err), err)
		}
	}
}

// A slowConn returns late from each write, as on a busy machine.
type slowConn struct{ net.Conn }

func (c slowConn) Write(p []byte) (int, error) {
	defer time.Sleep(50 * time.Millisecond)
	return c.Conn.Write(p)
}

// answerSlowly accepts one message, with a delay before the answer's body.
func answerSlowly(conn net.Conn) {
	defer conn.Close()
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, r.Body)
	_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n")
	time.Sleep(200 * time.Millisecond)
	_, _ = io.WriteString(conn, `{"Successful":[{"Id":"0"}]}`)
}

func TestAnswerBeforeWriteReturns(t *testing.T) {
	config := serve(t, acceptAll)
	bubble.Test(t, func(t *testing.T) {
		var server sync.WaitGroup
		defer server.Wait()
		config.HTTPClient = awshttp.NewBuildableClient().WithTransportOptions(func(transport *http.Transport) {
			transport.WriteBufferSize = 1 // so that the body is written before its end is read
			transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
				ours, theirs := net.Pipe()
				server.Go(func() { answerSlowly(theirs) })
				return slowConn{ours}, nil
			}
		})
		if err := open(t, config, sqs.Config{}).Publish(t.Context(), to("orders"))[0]; err != nil {
			t.Error(err)
		}
	})
}

func TestBadEntryFailsAlone(t *testing.T) {
	p := open(t, serve(t, func(r request) (int, string) {
		for _, e := range r.Entries {
			if e.ID == "3" {
				return http.StatusBadRequest, refusal("InvalidMessageContents", "")
			}
		}
		return acceptAll(r)
	}), sqs.Config{})
	for i, err := range p.Publish(t.Context(), to("a", "a", "a", "a", "a", "a")) {
		if (err != nil) != (i == 3) || i == 3 && !relay.IsPermanent(err) {
			t.Errorf("message %d: %v", i, err)
		}
	}
}

func TestBodyIsExact(t *testing.T) {
	bodies := make(chan string, 1)
	p := open(t, serve(t, func(r request) (int, string) { bodies <- r.Entries[0].MessageBody; return acceptAll(r) }), sqs.Config{})
	for payload, readable := range map[string]bool{
		`{"a" : 1.0}`: true, `"\uffff"`: true, "{\n}": false, "{}\r": false, " {}": false, "{}\t": false, "\"\uffff\"": false, "\"\ufffe\"": false, "\xff": false,
	} {
		sent := to("orders")
		sent[0].Key, sent[0].ContentType, sent[0].Payload, sent[0].Headers = "\\\uffff", "application/json", []byte(payload), map[string]string{"a": "\ufffe"}
		if err := p.Publish(t.Context(), sent)[0]; err != nil {
			t.Fatal(err)
		}
		body := <-bodies
		m, err := sqs.Decode(body)
		if err != nil || string(m.Payload) != payload || m.Key != sent[0].Key || m.Headers["a"] != "\ufffe" ||
			strings.ContainsAny(body, "\ufffe\uffff") || strings.Contains(body, `"data":`) != readable {
			t.Errorf("%q was sent in %q (error %v)", payload, body, err)
		}
	}
}

func TestNames(t *testing.T) {
	var log strings.Builder
	queues := make(chan string, 10)
	p := open(t, serve(t, func(r request) (int, string) { queues <- r.QueueURL; return acceptAll(r) }), sqs.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	messages := to("a.b", "a-b", "a-b", "b", strings.Repeat("x", 76))
	messages[3].Prefix = "a/"
	errs := p.Publish(t.Context(), messages)
	for close(queues); len(queues) > 0; {
		if url := <-queues; !strings.HasSuffix(url, "/"+account+"/a-b.fifo") {
			t.Errorf("a request went to %s", url)
		}
	}
	if n := strings.Count(log.String(), "two names"); n != 2 || errs[1] != nil || !relay.IsPermanent(errs[4]) {
		t.Errorf("got %v and %d warnings, want one for each further name, and only the long name refused", errs, n)
	}
}

func TestProbe(t *testing.T) {
	const risky = `{"Attributes":{"MessageRetentionPeriod":"60","RedrivePolicy":"{\"maxReceiveCount\":\"3\"}"}}`
	one := sqs.Config{Queue: func(string) string { return "all" }}
	for _, c := range []struct {
		cfg        sqs.Config
		status     int
		body, want string
	}{
		{sqs.Config{}, 400, refusal("QueueDoesNotExist", ""), "[] <nil>"},
		{sqs.Config{}, 403, refusal("ExpiredToken", ""), "[] sqs publisher: ExpiredToken"},
		{sqs.Config{Standard: true}, 400, refusal("AccessDenied", ""), "[a standard queue does not keep"},
		{one, 400, refusal("AccessDenied", ""), "grant sqs:GetQueueAttributes] <nil>"},
		{one, 200, risky, "after 3 deliveries"},
		{one, 200, risky, "after 1m0s"},
	} {
		found, err := open(t, serve(t, func(request) (int, string) { return c.status, c.body }), c.cfg).Probe(t.Context())
		if got := fmt.Sprint(found.Warnings, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %q", c.body, got, c.want)
		}
	}
}
