package debezium

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/test/internal/javatest"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// A worker is Kafka Connect in distributed mode.
type worker struct {
	proctest.Process
	t       *testing.T
	address string
}

// plugin returns a copy of an engine's connector, alone in its parent folder.
func plugin(t *testing.T, engine string) string {
	jars, err := javatest.Command{}.Run(t.Context(), root+"/.ci/debezium/debezium", engine)
	ok(t, err)
	t.Log("with", filepath.Base(jars))
	dir := filepath.Join(t.TempDir(), "debezium")
	ok(t, os.CopyFS(dir, os.DirFS(jars)))
	return dir
}

// startWorker starts a worker with the page's settings. The others are what any worker needs, or save time.
func startWorker(t *testing.T, broker, plugin, settings string) *worker {
	w, dir := &worker{t: t, address: freeport.Address(freeport.For(t))}, t.TempDir()
	settings += fmt.Sprintf(`
bootstrap.servers=%s
listeners=http://%s
plugin.path=%s
plugin.discovery=service_load
group.id=connect
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
offset.flush.interval.ms=2000
offset.storage.partitions=1
status.storage.partitions=1
scheduled.rebalance.max.delay.ms=0
`, broker, w.address, filepath.Dir(plugin))
	for _, store := range []string{"config", "offset", "status"} {
		settings += fmt.Sprintf("%[1]s.storage.topic=connect-%[1]s\n%[1]s.storage.replication.factor=1\n", store)
	}
	file, log := dir+"/worker.properties", dir+"/log"
	ok(t, os.WriteFile(file, []byte(settings), 0o600))
	// The worker's time zone must not change a message's time.
	w.Args = []string{"sh", "-c", `TZ=America/St_Johns exec "$@" >>"$0" 2>&1`, log, kafkatest.Script(t), "run", "org.apache.kafka.connect.cli.ConnectDistributed", file}
	w.Ready = func(ctx context.Context) error { return w.try(ctx, "GET /health", nil, nil) }
	t.Cleanup(func() {
		if text, _ := os.ReadFile(log); t.Failed() {
			t.Logf("the worker's log ends with:\n%s", text[max(0, len(text)-12_000):])
		}
	})
	w.Launch(t)
	return w
}

// call makes a request, such as "GET /connectors", until it succeeds: a worker refuses some while it rebalances.
func (w *worker) call(request string, body, answer any) {
	w.t.Helper()
	await.NoError(w.t, request, func(ctx context.Context) error { return w.try(ctx, request, body, answer) })
}

func (w *worker) try(ctx context.Context, request string, body, answer any) error {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return err
		}
	}
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+w.address+path, &content)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s: %s", resp.Status, text)
	case answer != nil:
		return json.Unmarshal(text, answer)
	}
	return nil
}

// task returns the state of the connector's task, and its error if it has failed. Both are empty if there is no task.
func (w *worker) task(ctx context.Context) (state, trace string) {
	var status struct {
		Tasks []struct{ State, Trace string }
	}
	if w.try(ctx, "GET /connectors/outbox/status", nil, &status) != nil || len(status.Tasks) == 0 {
		return "", ""
	}
	return status.Tasks[0].State, status.Tasks[0].Trace
}
