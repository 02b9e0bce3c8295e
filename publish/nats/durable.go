package nats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The settings of a durable that a source creates. They decide how soon another instance takes over.
const (
	ackWait = 5 * time.Second
	pinTTL  = 3 * time.Second

	priorityGroup = "outbox"
)

// creatorKey names the metadata that holds the identity of the outbox that has created a durable.
// A database that is restored from before the durable existed recognizes it by that, and reads from its start.
const creatorKey = "outbox.creator"

// durable is a consumer on the server, as one connection sees it.
type durable struct {
	SourceConfig // with Stream and Durable set
	conn         *nats.Conn
	js           jetstream.JetStream
	created      time.Time
	start        uint64 // the sequence at which a durable with a start time begins, or 0
	creator      string // the value of creatorKey for a new durable, or ""
	// settings is the stream as it was at the start of the connection. It is nil if the user may not ask for it.
	settings *jetstream.StreamInfo
}

// findDurable finds the durable's stream. The durable itself may be missing.
func (s *Source) findDurable(ctx context.Context, conn *nats.Conn, cfg SourceConfig) (*durable, error) {
	js, err := newJetStream(conn, cfg.Domain)
	if err != nil {
		return nil, err
	}
	d := &durable{SourceConfig: cfg, conn: conn, js: js}
	if d.Stream == "" {
		d.Stream, err = d.findStream(ctx)
		if err != nil {
			return nil, err
		}
	}
	// This shows that the stream has a leader, so that an election does not pass for a missing permission.
	if _, err := d.get(ctx, math.MaxInt64, ">"); err != nil {
		return nil, err
	}
	d.settings = s.trySettings(ctx, d.SourceConfig)
	return d, ctx.Err()
}

// findStream returns the one stream that takes the subjects.
func (d *durable) findStream(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var streams []string
	for _, subject := range d.Subjects {
		before, list := len(streams), d.js.StreamNames(ctx, jetstream.WithStreamListSubject(subject))
		for name := range list.Name() {
			streams = append(streams, name)
		}
		if err := list.Err(); err != nil {
			return "", fmt.Errorf("find the stream of subject %q: %w", subject, err)
		}
		if len(streams) == before {
			return "", fmt.Errorf("no stream takes subject %q: create one (nats stream add --subjects '%[1]s' %s), or add the subject to one", subject, ageFlag)
		}
	}
	slices.Sort(streams)
	streams = slices.Compact(streams)
	if len(streams) > 1 {
		return "", fmt.Errorf("the subjects are in the streams %s: name one, and run a source for each", strings.Join(streams, ", "))
	}
	return streams[0], nil
}

// create creates the durable, unless another instance was faster. A start of 0 means the oldest message.
func (d *durable) create(ctx context.Context, start uint64) error {
	cfg := jetstream.ConsumerConfig{
		Durable: d.Durable, FilterSubjects: d.Subjects, AckPolicy: jetstream.AckExplicitPolicy, AckWait: ackWait, MaxDeliver: -1,
	}
	if !outdated(d.conn.ConnectedServerVersion()) {
		cfg.PriorityPolicy = jetstream.PriorityPolicyPinned
		cfg.PriorityGroups = []string{priorityGroup}
		cfg.PinnedTTL = pinTTL
	}
	if d.creator != "" {
		cfg.Metadata = map[string]string{creatorKey: d.creator}
	}
	if start > 0 {
		cfg.DeliverPolicy, cfg.OptStartSeq = jetstream.DeliverByStartSequencePolicy, start
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, err := d.js.CreateConsumer(ctx, d.Stream, cfg)
	if err != nil && !errors.Is(err, jetstream.ErrConsumerExists) {
		return fmt.Errorf("create %v: %w", d, err)
	}
	return nil
}

// restore creates a durable that has vanished.
func (d *durable) restore(ctx context.Context, start uint64) error {
	err := d.create(ctx, start)
	if api := (*jetstream.APIError)(nil); errors.As(err, &api) && api.ErrorCode == codeWorkQueueStart {
		return d.create(ctx, 0) // a work queue has removed the stored messages
	}
	return err
}

func (d *durable) String() string { return fmt.Sprintf("durable %q of stream %q", d.Durable, d.Stream) }

// lossID names a loss of this durable. A new stream reuses sequences, but has a new durable.
func (d *durable) lossID(kind string, at any) string {
	return fmt.Sprint(kind, " ", at, " ", d, " ", d.created.Unix())
}

// info returns the durable's state. It fails if the durable was replaced, or has unsafe settings.
func (d *durable) info(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	var answer struct {
		jetstream.ConsumerInfo
		Error *jetstream.APIError `json:"error"`
	}
	err := d.ask(ctx, answerTimeout, "CONSUMER.INFO."+d.Stream+"."+d.Durable, nil, &answer)
	if err == nil && answer.Error != nil {
		err = answer.Error
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("look up %v: %w", d, err)
	case !d.created.IsZero() && !answer.Created.Equal(d.created):
		return nil, fmt.Errorf("%v was created anew", d)
	}
	if t := startTime(&answer.ConsumerInfo); !t.IsZero() && answer.AckFloor.Stream == 0 && d.created.IsZero() {
		d.start, err = d.seqAt(ctx, t)
		if err != nil {
			return nil, err
		}
	}
	answer.Config.OptStartSeq = max(answer.Config.OptStartSeq, d.start)
	if why := flaw(&answer.ConsumerInfo); why != "" {
		return nil, fmt.Errorf("%v %s, or name another durable. %s", d, why, newDurableCost)
	}
	return &answer.ConsumerInfo, nil
}

// startTime returns the time of the first message that a durable may get, if a time decides where it starts.
func startTime(info *jetstream.ConsumerInfo) time.Time {
	switch t := info.Config.OptStartTime; {
	case t != nil && t.Before(info.Created):
		return *t
	case t != nil, info.Config.DeliverPolicy == jetstream.DeliverNewPolicy:
		return info.Created
	}
	return time.Time{}
}

// newDurableCost goes with each advice to delete or replace a durable.
const newDurableCost = "Beware: a new durable may start at the oldest message, and messages older than the inbox's retention are then handled again. " +
	"On interest retention, deleting a durable drops its unread messages"

// flaw returns why the durable could lose or reorder messages, and the remedy. It returns "" for a safe one.
func flaw(info *jetstream.ConsumerInfo) string {
	switch c := &info.Config; {
	case c.DeliverSubject != "":
		return "is a push consumer: delete it"
	case c.AckPolicy != jetstream.AckExplicitPolicy:
		// The server acknowledges a pending message that is deleted. With the policy all, that covers the earlier ones too.
		return "does not need each message to be acknowledged: create it anew with the ack_policy explicit"
	case c.DeliverPolicy == jetstream.DeliverLastPerSubjectPolicy:
		return "skips all but the last message of each subject: delete it"
	case c.DeliverPolicy != jetstream.DeliverAllPolicy && floor(info) == 0 && c.OptStartSeq == 0:
		return "does not tell where it starts: create it anew with a start sequence (nats consumer add --deliver SEQUENCE)"
	case c.MaxDeliver > 0:
		return fmt.Sprintf("drops a message after %d deliveries: set its max_deliver to -1", c.MaxDeliver)
	case c.HeadersOnly:
		return "omits payloads: turn its headers_only off"
	case c.InactiveThreshold > 0:
		return "expires when it is not used: remove inactive_threshold from it and from the stream's consumer limits"
	}
	return ""
}

// floor returns the stream sequence up to which a durable needs no message. Until its first acknowledgement,
// the server reports 0, wherever the durable starts.
func floor(info *jetstream.ConsumerInfo) uint64 {
	return max(info.AckFloor.Stream, beforeStart(info))
}

// beforeStart returns the stream sequence before the one at which a durable was told to start.
func beforeStart(info *jetstream.ConsumerInfo) uint64 { return max(info.Config.OptStartSeq, 1) - 1 }

// lent returns a stream sequence up to which the durable has passed no message without delivering it, except in a purge.
func lent(info *jetstream.ConsumerInfo) uint64 {
	acked, delivered := info.AckFloor, info.Delivered
	// The floor does not tell where a durable began. In a cluster, it can also stay behind messages that are acknowledged.
	noGap := delivered.Stream+acked.Consumer <= acked.Stream+delivered.Consumer
	if acked.Consumer == 0 || noGap {
		return max(floor(info), delivered.Stream)
	}
	return floor(info)
}

// filters returns a durable's subjects, sorted.
func filters(c *jetstream.ConsumerConfig) []string {
	switch {
	case len(c.FilterSubjects) > 0:
		return slices.Sorted(slices.Values(c.FilterSubjects))
	case c.FilterSubject != "":
		return []string{c.FilterSubject}
	}
	return []string{">"}
}

// ask makes a request to JetStream's API.
func (d *durable) ask(ctx context.Context, timeout time.Duration, api string, request map[string]any, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reply, err := d.conn.RequestWithContext(ctx, d.subject(api), encodeRequest(request))
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer in %v: check that the stream and the durable have a leader", timeout)
	} else if err != nil {
		return err
	}
	return json.Unmarshal(reply.Data, answer)
}

func (d *durable) subject(api string) string {
	if d.Domain != "" {
		return "$JS." + d.Domain + ".API." + api
	}
	return jetstream.DefaultAPIPrefix + api
}

func encodeRequest(request map[string]any) []byte {
	if request == nil {
		return nil
	}
	encoded, _ := json.Marshal(request) //nolint:errchkjson // strings and numbers always encode
	return encoded
}
