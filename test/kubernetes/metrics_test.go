package kubernetes

import (
	"fmt"
	"os/exec"
	"regexp"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
)

// promtoolTest has two instances of billing, and none of idle. It takes the page's figure and its addition to an alert.
const promtoolTest = `
tests:
  - input_series:
      - {series: 'outbox_messages{outbox="billing",instance="a",state="ready"}', values: "20 20"}
      - {series: 'outbox_messages{outbox="billing",instance="b",state="ready"}', values: "20 20"}
      - {series: 'outbox_messages{outbox="billing",instance="b",state="held"}', values: "3 3"}
      - {series: 'outbox_receiver_waiting{outbox="billing",instance="a"}', values: "100 stale"}
      - {series: 'outbox_receiver_waiting{outbox="billing",instance="b"}', values: "100 stale"}
      - {series: 'kube_deployment_spec_replicas{deployment="billing"}', values: "2"}
      - {series: 'kube_deployment_spec_replicas{deployment="idle"}', values: "0"}
      - {series: 'down{messaging_consumer_group_name="billing"}', values: "1"}
      - {series: 'down{messaging_consumer_group_name="idle"}', values: "1"}
    interval: 1m
    promql_expr_test:
      - {expr: %[1]q, eval_time: 0m, exp_samples: [{labels: "{}", value: 123}]}
      - {expr: %[1]q, eval_time: 1m, exp_samples: [{labels: "{}", value: 23}]}
      - {expr: %[2]q, eval_time: 0m, exp_samples: [{labels: 'down{messaging_consumer_group_name="billing"}', value: 1}]}
`

func TestDocumentedExpressions(t *testing.T) {
	level.Long(t, "runs promtool")
	promtool := need.Program(t, "promtool")
	page := cmdtest.ReadFile(t, "../../docs/consume/monitoring.md")
	blocks := regexp.MustCompile("```promql([^`]*)").FindAllStringSubmatch(page, -1)
	if len(blocks) != 2 {
		t.Fatalf("the page has %d expressions, want 2", len(blocks))
	}
	file := cmdtest.File(t, fmt.Sprintf(promtoolTest, blocks[0][1], "down"+blocks[1][1]))
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
