package sqs_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/publish/sqs"
	"github.com/outbox-suite/outbox/receive"
)

// sink records what a source with one reader does.
type sink struct {
	sinktest.Memory
	stored  []receive.Delivery
	waiting int64
	log     strings.Builder
}

func (*sink) Consumer() string  { return "billing" }
func (*sink) Warn(error)        {}
func (s *sink) Waiting(n int64) { s.waiting = n }

func (s *sink) Store(_ context.Context, deliveries []receive.Delivery) error {
	s.stored = append(s.stored, deliveries...)
	return nil
}

const topicARN = "arn:aws:sns:eu-west-1:123456789012:orders.fifo"

// receive runs a source until it has used up the answers, which are by action, and returns its error.
func (s *sink) receive(t *testing.T, queue string, answers map[string]string) error {
	t.Helper()
	left := make(chan map[string]string, 1)
	left <- answers
	source, err := sqs.NewSource(serve(t, func(r request) (int, string) {
		answers := <-left
		defer func() { left <- answers }()
		body, ok := answers[r.Action]
		if r.Action != "GetQueueAttributes" {
			delete(answers, r.Action)
		}
		if !ok {
			body = refusal("AccessDenied", "")
		}
		if strings.Contains(body, "__type") {
			return http.StatusBadRequest, body
		}
		return http.StatusOK, body
	}), sqs.SourceConfig{Account: account, Queue: queue, Readers: 1, Unwrap: []string{topicARN}, Logger: slog.New(slog.NewTextHandler(&s.log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	if err = source.Receive(t.Context(), s); err == nil {
		return errors.New("no error")
	}
	return err
}

func TestStandardQueueIsRefused(t *testing.T) {
	if err := new(sink).receive(t, "billing", nil); !strings.Contains(err.Error(), "unordered=true") {
		t.Errorf("got %v, want the remedy", err)
	}
}

func TestDeliveries(t *testing.T) {
	envelope := func(arn string) string {
		return `{"Type":"Notification","MessageId":"sns-id","TopicArn":"` + arn + `","Message":"inner",` +
			`"MessageAttributes":{"b":{"Type":"Binary","Value":"/w=="},"n":{"Type":"Number","Value":7}}}`
	}
	var messages []string
	for _, body := range []string{"plain", envelope(topicARN), envelope(topicARN + "x")} {
		messages = append(messages, fmt.Sprintf(`{"MessageId":"sqs-id","ReceiptHandle":"h","Body":%q,"Attributes":{"MessageGroupId":"g"}}`, body))
	}
	var s sink
	err := s.receive(t, "billing.fifo", map[string]string{
		"ReceiveMessage":     `{"Messages":[` + strings.Join(messages, ",") + `]}`,
		"DeleteMessageBatch": `{"Failed":[{"Id":"0","Code":"ReceiptHandleIsInvalid","SenderFault":true}]}`,
	})
	if !strings.Contains(err.Error(), "grant sqs:ReceiveMessage") || s.waiting != -1 {
		t.Errorf("got %v with %d waiting, want the source to outlast a refused check and an expired handle", err, s.waiting)
	}
	var got []string
	for _, d := range s.stored {
		got = append(got, fmt.Sprintf("%s %s %s %.7s %q", d.Topic, d.ID, d.Key, d.Body, d.Headers))
	}
	const want = `billing sqs-id g plain [], orders sns-id g inner [{"b" "\xff"} {"n" "7"}], billing sqs-id g {"Type" []`
	if strings.Join(got, ", ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
	}
	for _, warning := range []string{"grant sqs:GetQueueAttributes", "RawMessageDelivery"} {
		if !strings.Contains(s.log.String(), warning) {
			t.Errorf("the log lacks %q: %s", warning, &s.log)
		}
	}
}

func TestLosses(t *testing.T) {
	const day = 24 * time.Hour
	ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
	for _, c := range []struct {
		created, caughtUp time.Time
		want              string
	}{
		{ago(9 * day), time.Time{}, ""},
		{ago(9 * day), ago(3 * day), ""},
		{ago(9 * day), ago(5 * day), "raise MessageRetentionPeriod"},
		{ago(day), ago(2 * day), "created anew"},
	} {
		for _, past := range []receive.Past{{CaughtUp: c.caughtUp}, {JoinedAt: c.caughtUp}} {
			s := sink{Memory: sinktest.Memory{Known: past}}
			_ = s.receive(t, "billing.fifo", map[string]string{"GetQueueAttributes": fmt.Sprintf(
				`{"Attributes":{"CreatedTimestamp":"%d","MessageRetentionPeriod":"345600","ApproximateNumberOfMessages":"2","ApproximateNumberOfMessagesNotVisible":"3","ApproximateNumberOfMessagesDelayed":"4"}}`, c.created.Unix())})
			if (len(s.Losses()) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(s.Losses()), c.want) || s.waiting != 9 {
				t.Errorf("got the losses %v and %d waiting, want %q and 9", s.Losses(), s.waiting, c.want)
			}
			for _, l := range s.Losses() {
				if !l.MayLast || !l.Since.Equal(s.Known.CaughtUp) {
					t.Errorf("got %+v, want a loss that may last, since %v", l, s.Known.CaughtUp)
				}
			}
		}
	}
}
