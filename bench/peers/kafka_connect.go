package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
)

// A worker is Kafka Connect with Debezium's connector for PostgreSQL.
type worker struct {
	*process
	address string
}

// startConnect starts the site's worker, unless it runs.
func (s *site) startConnect(ctx context.Context) error {
	if s.connect != nil {
		return nil
	}
	get := exec.CommandContext(ctx, root+"/.ci/debezium/debezium", "postgres")
	get.Stderr = os.Stderr
	jars, err := get.Output()
	if err != nil {
		return fmt.Errorf("get Debezium: %w", err)
	}
	if err := os.CopyFS(s.dir+"/plugins/debezium", os.DirFS(strings.TrimSpace(string(jars)))); err != nil {
		return err
	}
	port, err := freeport.Reserve(ctx)
	if err != nil {
		return err
	}
	address, file := freeport.Address(port), s.dir+"/worker.properties"
	if err := os.WriteFile(file, fmt.Appendf(nil, `
bootstrap.servers=%s
listeners=http://%s
plugin.path=%s/plugins
plugin.discovery=service_load
offset.storage.file.filename=%[3]s/offsets
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
`, s.address, address, s.dir), 0o600); err != nil {
		return err
	}
	heap := "-Xms256M -Xmx" + cmp.Or(os.Getenv("CONNECT_HEAP"), "2G") // as in Kafka's own start script
	p, err := launch([]string{"KAFKA_OPTS=" + heap + " " + kafkaOptions}, kafkaScript, "run", "org.apache.kafka.connect.cli.ConnectStandalone", file)
	if err != nil {
		return err
	}
	s.connect = &worker{p, address}
	return s.connect.call(ctx, "GET", "/health", nil)
}

// call makes a request of the REST API until it succeeds.
func (w *worker) call(ctx context.Context, method, path string, body map[string]string) error {
	content, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return w.until(ctx, func(ctx context.Context) error {
		_, err := w.request(ctx, method, path, content)
		return err
	})
}

// hasFailed reports whether the connector at path has a failed task.
func (w *worker) hasFailed(ctx context.Context, path string) bool {
	status, _ := w.request(ctx, "GET", path+"/status", nil) // a new connector has no status yet
	return bytes.Contains(status, []byte(`"state":"FAILED"`))
}

func (w *worker) request(ctx context.Context, method, path string, content []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+w.address+path, bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	}
	return text, err
}
