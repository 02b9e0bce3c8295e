// Package awstest starts Amazon SQS and SNS for tests. That is moto, an emulator, behind a strict layer.
//
// The layer refuses what AWS's documentation forbids and moto accepts. It also remembers duplicate ids, keeps the
// deadlines of messages, and makes the faults that a test asks for. It checks no signature.
package awstest

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/test/internal/ciscript"
	"github.com/outbox-suite/outbox/test/internal/pythontest"
)

// These describe the only account.
const (
	Account = "123456789012"
	Region  = "eu-west-1"
	Key     = "MADEUP"
	Secret  = "hunter2"
)

// Config returns the SDK's configuration for a server's address, with fixed credentials.
func Config(address string) aws.Config {
	return aws.Config{Region: Region, BaseEndpoint: new("http://" + address), Credentials: Credentials(func() string { return Key })}
}

// Credentials returns credentials whose access key id comes from key.
func Credentials(key func() string) aws.CredentialsProvider {
	return aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: key(), SecretAccessKey: Secret}, nil
	})
}

// A Client sets up queues and topics, and looks into them.
type Client struct {
	SQS *sqs.Client
	SNS *sns.Client
}

// NewClient returns a client without retries.
func NewClient(address string) Client {
	cfg := Config(address)
	cfg.RetryMaxAttempts = 1
	cfg.HTTPClient = bodyCopier{awshttp.NewBuildableClient()}
	return Client{sqs.NewFromConfig(cfg), sns.NewFromConfig(cfg)}
}

// A bodyCopier sends a copy of each request's body. The SDK closes the original when the answer begins.
// On a busy machine the transport still reads it then, fails, and cuts off the answer.
type bodyCopier struct{ aws.HTTPClient }

func (c bodyCopier) Do(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(body))
	return c.HTTPClient.Do(r)
}

// QueueURL returns a queue's URL. Only its path counts.
func QueueURL(name string) *string { return new("http://127.0.0.1/" + Account + "/" + name) }

// ARN returns the ARN of a queue or topic of the service "sqs" or "sns".
func ARN(service, name string) string {
	return "arn:aws:" + service + ":" + Region + ":" + Account + ":" + name
}

// NewName returns a name that no queue or topic has.
func NewName() string { return "t-" + strings.ToLower(rand.Text()[:10]) }

func isFIFO(name string) bool { return strings.HasSuffix(name, ".fifo") }

// CreateQueue creates a queue. Its name decides whether it is FIFO.
func (c Client) CreateQueue(ctx context.Context, name string, attributes map[string]string) error {
	all := make(map[string]string)
	maps.Copy(all, attributes)
	if isFIFO(name) {
		all["FifoQueue"] = "true"
	}
	_, err := c.SQS.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &name, Attributes: all})
	return err
}

// CreateTopic creates a topic without a subscription. Its name decides whether it is FIFO.
func (c Client) CreateTopic(ctx context.Context, name string) error {
	_, err := c.SNS.CreateTopic(ctx, &sns.CreateTopicInput{Name: &name, Attributes: map[string]string{"FifoTopic": strconv.FormatBool(isFIFO(name))}})
	return err
}

// Subscribe creates a queue and a topic, unless they exist, and subscribes the queue.
func (c Client) Subscribe(ctx context.Context, topic, queue string, raw bool) error {
	if err := c.CreateTopic(ctx, topic); err != nil {
		return err
	}
	if err := c.CreateQueue(ctx, queue, nil); err != nil {
		return err
	}
	request := &sns.SubscribeInput{TopicArn: new(ARN("sns", topic)), Protocol: new("sqs"), Endpoint: new(ARN("sqs", queue))}
	if raw {
		request.Attributes = map[string]string{"RawMessageDelivery": "true"}
	}
	_, err := c.SNS.Subscribe(ctx, request)
	return err
}

// A Server is moto with the strict layer. Its own Client works even while the server is killed.
type Server struct {
	Client
	*layer
	// Address is the host:port for publishers and sources.
	Address string

	front *http.Server

	draining sync.Mutex
	drained  map[string][]types.Message
}

// Start starts a server, which ends with the test. It skips the test without Python, and unless slow tests run.
func Start(tb testing.TB) *Server {
	tb.Helper()
	level.Server(tb, "moto")
	pythontest.Require(tb, "moto")
	path := script(tb)
	port := freeport.For(tb)
	direct := NewClient(freeport.Address(port))
	moto := proctest.Process{
		Args:  []string{path, "serve", strconv.Itoa(port)},
		Quiet: true,
		Ready: func(ctx context.Context) error {
			_, err := direct.SQS.ListQueues(ctx, nil)
			return err
		},
	}
	moto.Launch(tb)
	s := &Server{layer: newLayer(freeport.Address(port), direct), Address: freeport.Address(freeport.For(tb)), drained: make(map[string][]types.Message)}
	back := httptest.NewServer(s.layer)
	tb.Cleanup(back.Close)
	s.Client = NewClient(back.Listener.Addr().String())
	if err := s.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = s.Kill(context.Background()) })
	return s
}

var script = ciscript.New("moto", "packages")

// Start listens on the address again.
func (s *Server) Start(ctx context.Context) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", s.Address)
	if err != nil {
		return err
	}
	front := &http.Server{Handler: s.layer, ReadHeaderTimeout: time.Hour}
	s.front = front
	go func() { _ = front.Serve(listener) }()
	return nil
}

// Kill closes the address and its connections, even in the middle of a request. The messages stay, since moto runs on.
func (s *Server) Kill(context.Context) error { return s.front.Close() }

// Drain deletes a queue's messages, and returns them after those of earlier calls.
func (s *Server) Drain(ctx context.Context, queue string) ([]types.Message, error) {
	s.draining.Lock()
	defer s.draining.Unlock()
	for {
		got, err := s.SQS.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
			QueueUrl: QueueURL(queue), MaxNumberOfMessages: 10, VisibilityTimeout: 3600,
			MessageAttributeNames: []string{"All"}, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
		})
		if err != nil || len(got.Messages) == 0 {
			return s.drained[queue], err
		}
		s.drained[queue] = append(s.drained[queue], got.Messages...)
		request := &sqs.DeleteMessageBatchInput{QueueUrl: QueueURL(queue)}
		for i, m := range got.Messages {
			request.Entries = append(request.Entries, types.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: m.ReceiptHandle})
		}
		if _, err := s.SQS.DeleteMessageBatch(ctx, request); err != nil {
			return nil, err
		}
	}
}
