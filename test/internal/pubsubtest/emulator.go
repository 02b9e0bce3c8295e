// Package pubsubtest starts Google's emulator of Pub/Sub for tests, and puts a strict layer in front of it.
package pubsubtest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
)

// Project is the project of all topics and subscriptions.
const Project = "shop"

// usualJars matches the jar of the package google-cloud-cli-pubsub-emulator.
const usualJars = "/usr/lib/google-cloud-sdk/platform/pubsub-emulator/lib/*.jar"

// client has its own connections, and uses no proxy.
var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}

// An Endpoint is the URL of a server without TLS, such as the emulator. Its methods act as an administrator or another program would.
type Endpoint string

// Emulator starts the emulator, which is killed when the test ends. OUTBOX_TEST_PUBSUB_EMULATOR may name its jar.
// Emulator skips the test without the jar or Java, and unless slow tests run.
func Emulator(tb testing.TB) Endpoint {
	tb.Helper()
	level.Server(tb, "Pub/Sub's emulator")
	jar := os.Getenv("OUTBOX_TEST_PUBSUB_EMULATOR")
	if usual, _ := filepath.Glob(usualJars); jar == "" && len(usual) > 0 {
		jar = usual[len(usual)-1]
	}
	_, err := os.Stat(jar) //nolint:gosec // the tester names it
	if err == nil {
		_, err = exec.LookPath("java")
	}
	if err != nil {
		need.Missing(tb, "pubsub-emulator", fmt.Errorf("install Java and google-cloud-cli-pubsub-emulator, or name the jar in OUTBOX_TEST_PUBSUB_EMULATOR: %w", err))
	}
	port := freeport.For(tb)
	e := Endpoint("http://" + freeport.Address(port))
	process := &proctest.Process{
		Quiet: true,
		// The options make Java start fast, and stop it from logging each request.
		Args: []string{
			"java", "-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
			"-Djava.util.logging.config.file=" + os.DevNull, "-jar", jar, "--host=127.0.0.1", fmt.Sprint("--port=", port),
		},
		Ready: func(ctx context.Context) error { return e.Do(ctx, http.MethodGet, "topics", nil, nil) },
	}
	process.Launch(tb)
	return e
}

// Do sends a request in JSON to a path below the project. The request and the result may be nil.
func (e Endpoint) Do(ctx context.Context, method, path string, request, result any) (err error) {
	var body []byte
	if request != nil {
		body, err = json.Marshal(request)
		if err != nil {
			return err
		}
	}
	code, answer, err := e.exchange(ctx, method, "/v1/projects/"+Project+"/"+path, body)
	switch {
	case err != nil:
		return err
	case code != http.StatusOK:
		return fmt.Errorf("%s %s: %d %s", method, path, code, answer)
	case result == nil:
		return nil
	}
	return json.Unmarshal(answer, result)
}

func (e Endpoint) exchange(ctx context.Context, method, uri string, body []byte) (code int, answer []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, method, string(e)+uri, bytes.NewReader(body)) //nolint:gosec // a server of the test
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request) //nolint:gosec // a server of the test
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close() //nolint:errcheck // it is only read
	answer, err = io.ReadAll(response.Body)
	return response.StatusCode, answer, err
}

// Create creates a topic, and a subscription with order and the same name.
func (e Endpoint) Create(ctx context.Context, name string) error {
	if err := e.Do(ctx, http.MethodPut, "topics/"+name, struct{}{}, nil); err != nil {
		return err
	}
	return e.Subscribe(ctx, name, name, true)
}

// Subscribe creates a subscription with the shortest deadline, 10 seconds.
func (e Endpoint) Subscribe(ctx context.Context, topic, name string, ordered bool) error {
	return e.Do(ctx, http.MethodPut, "subscriptions/"+name, map[string]any{"topic": "projects/" + Project + "/topics/" + topic, "enableMessageOrdering": ordered}, nil)
}

// A Message is a message of Pub/Sub.
type Message struct {
	Data        []byte            `json:"data,omitempty"`
	Attributes  map[string]string `json:"attributes,omitempty"`
	OrderingKey string            `json:"orderingKey,omitempty"`
}

// Send publishes messages in one request.
func (e Endpoint) Send(ctx context.Context, topic string, messages ...Message) error {
	return e.Do(ctx, http.MethodPost, "topics/"+topic+":publish", map[string]any{"messages": messages}, nil)
}

// pulled is the answer to a pull.
type pulled struct {
	ReceivedMessages []struct {
		AckID   string
		Message Message
	}
}

func (p *pulled) ackIDs() (ids []string) {
	for _, r := range p.ReceivedMessages {
		ids = append(ids, r.AckID)
	}
	return ids
}

// Take removes the messages that wait in a subscription, and returns them.
func (e Endpoint) Take(ctx context.Context, subscription string) (all []Message, _ error) {
	for path := "subscriptions/" + subscription; ; {
		var p pulled
		err := e.Do(ctx, http.MethodPost, path+":pull", map[string]any{"maxMessages": 1000, "returnImmediately": true}, &p)
		if err != nil || len(p.ReceivedMessages) == 0 {
			return all, err
		}
		for _, r := range p.ReceivedMessages {
			all = append(all, r.Message)
		}
		if err := e.Do(ctx, http.MethodPost, path+":acknowledge", map[string]any{"ackIds": p.ackIDs()}, nil); err != nil {
			return all, err
		}
	}
}
