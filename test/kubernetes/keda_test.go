package kubernetes

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// A scaledObject holds what KEDA needs to compute its figure.
type scaledObject struct {
	Advanced struct {
		ScalingModifiers struct{ Formula string } `yaml:"scalingModifiers"`
	}
	Triggers []struct {
		Name, Type string
		Metadata   map[string]string
	}
}

var comparison = regexp.MustCompile(`^\((\w+) == (\d+) \? 1 : 0\)$`)

// evaluate applies the formula to the triggers' values. It knows only sums of names and comparisons.
func (o scaledObject) evaluate(t *testing.T, values map[string]int) (sum int) {
	t.Helper()
	value := func(name string) int {
		n, ok := values[name]
		if !ok {
			t.Fatalf("the formula has %q, which is no trigger", name)
		}
		return n
	}
	for term := range strings.SplitSeq(o.Advanced.ScalingModifiers.Formula, " + ") {
		parts := comparison.FindStringSubmatch(term)
		if parts == nil {
			sum += value(term)
		} else if strconv.Itoa(value(parts[1])) == parts[2] {
			sum++
		}
	}
	return sum
}

// KEDA keeps an instance while the formula is above 0, even if no trigger is active.
func TestIdleConsumerRunsOnlyDaily(t *testing.T) {
	object := readSpec[scaledObject](t, "autoscaling.yaml")
	daily := object.Triggers[len(object.Triggers)-1]
	desired, err := strconv.Atoi(daily.Metadata["desiredReplicas"])
	must(t, err)
	for when, c := range map[string]struct{ cron, want int }{
		"during the run":                    {desired, 1},
		"outside the run":                   {0, 0},
		"outside the run, before KEDA 2.18": {1, 0},
	} {
		if got := object.evaluate(t, map[string]int{"broker": 0, "stored": 0, daily.Name: c.cron}); got != c.want {
			t.Errorf("%s: the formula gives %d, want %d", when, got, c.want)
		}
	}
}

// Even with a formula, KEDA's parsers need these numbers, and some take 0 for a missing one.
func TestManualGivesRequiredNumbers(t *testing.T) {
	page := cmdtest.ReadFile(t, "../../docs/consume/monitoring.md")
	for _, c := range []struct{ trigger, field string }{
		{"mysql", "queryValue"},
		{"rabbitmq", "value"},
		{"redis-streams", "lagCount"},
		{"redis-streams", "activationLagCount"}, // before KEDA 2.17
	} {
		if !regexp.MustCompile("`" + c.trigger + "`.*`" + c.field + `: "[1-9]\d*"`).MatchString(page) {
			t.Errorf("the trigger %s lacks a %s above 0", c.trigger, c.field)
		}
	}
}
