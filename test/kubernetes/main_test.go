// Package kubernetes runs the queries and the memory settings of deploy/kubernetes, without a cluster.
package kubernetes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"go.yaml.in/yaml/v3"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestMain(m *testing.M) {
	natstest.Serve()
	proctest.Serve("consumer", startConsumer)
	os.Exit(optin.Main(m))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readSpec returns the spec of the first manifest in a file.
func readSpec[Spec any](t *testing.T, file string) Spec {
	t.Helper()
	var manifest struct{ Spec Spec }
	text := cmdtest.ReadFile(t, filepath.Join("..", "..", "deploy", "kubernetes", file))
	must(t, yaml.Unmarshal([]byte(text), &manifest))
	return manifest.Spec
}

func newDatabase(t *testing.T, engine string) dbtest.Database {
	t.Helper()
	return dbtest.New(t, engine, optin.Servers(t, engine)[0].DSN)
}

// newStream starts NATS with the stream ORDERS, which takes the subject orders.
func newStream(t *testing.T, options string) (url string, js jetstream.JetStream) {
	t.Helper()
	server := natstest.New(t, natstest.Config{Options: options})
	js = natstest.Connect(t, server.Address)
	_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	must(t, err)
	return server.URL(), js
}
