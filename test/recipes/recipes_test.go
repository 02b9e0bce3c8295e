// Package recipes runs what the pages in docs/deliver/brokers print: the broker's setup, the commands and the Go.
//
// Each page has a file of its name here. That takes the recipes from the page, and replaces only what must
// differ on a test's machine. Each relay and consumer must then pass [site.survive].
package recipes

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// trials are a page's tests, by name. Each has its own broker and databases.
type trials map[string]func(*testing.T, *site)

// pages lists the function that takes each page's recipes.
var pages = map[string]struct {
	take func(*page) trials
	slow string // why the trials are too slow for the gate
}{
	"redis":    {redisTrials, ""},
	"nats":     {natsTrials, ""},
	"webhook":  {webhookTrials, ""},
	"kafka":    {kafkaTrials, "starts Kafka twice for each recipe"},
	"rabbitmq": {rabbitMQTrials, "starts RabbitMQ twice for each recipe"},
	"amqp1":    {amqp1Trials, "starts a broker twice for each recipe"},
	"sqs":      {sqsTrials, "starts moto for each recipe"},
	"sns":      {snsTrials, "starts moto for each recipe"},
	"pubsub":   {pubSubTrials, "starts Pub/Sub's emulator for each recipe"},
}

func TestMain(m *testing.M) {
	natstest.Serve()
	os.Exit(optin.Main(m))
}

func TestNoRecipeIsForgotten(t *testing.T) {
	files, err := os.ReadDir(folder)
	must(t, err)
	for _, file := range files {
		name := strings.TrimSuffix(file.Name(), ".md")
		t.Run(name, func(t *testing.T) {
			entry, ok := pages[name]
			if !ok {
				t.Fatalf("%s has no trials: add it to pages", filepath.Join(folder, file.Name()))
			}
			p := read(t, name)
			entry.take(p)
			for _, text := range p.Left() {
				t.Errorf("no trial runs this; run it in %s_test.go, or say there why none can:\n%s", name, text)
			}
		})
	}
}

func TestRecipes(t *testing.T) {
	level.Gate(t, "starts brokers and builds programs")
	must(t, cmdtest.Build(t.TempDir()))
	cmdtest.MadeUpAWS(t)
	must(t, errors.Join(os.Unsetenv("AWS_PROFILE"), os.Unsetenv("AWS_DEFAULT_PROFILE"))) // moto takes an empty one for a name
	for name, entry := range pages {
		t.Run(name, func(t *testing.T) {
			if entry.slow != "" {
				level.Long(t, entry.slow)
			}
			t.Parallel()
			for name, trial := range entry.take(read(t, name)) {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					trial(t, newSite(t))
				})
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
