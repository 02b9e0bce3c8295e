package kafka

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// Probe implements [relay.Prober]. It logs in and describes the cluster. If the user may read
// a broker's configuration, it warns of defaults that can lose accepted messages.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	k, err := newClient(p.options...)
	if err != nil {
		return relay.Broker{}, fmt.Errorf("kafka publisher: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, k.Close) // closing also ends a login that hangs
	if err := greet(ctx, k); err != nil {
		return relay.Broker{}, passthrough.Unreachable(p, fmt.Errorf("kafka publisher: %w", err))
	}
	cluster, err := brokersRequest().RequestWith(ctx, k)
	if err == nil && len(cluster.Brokers) == 0 {
		err = errNoBroker
	}
	if err != nil {
		return relay.Broker{}, fmt.Errorf("kafka publisher: %w", err)
	}
	first := cluster.Brokers[0]
	found := relay.Broker{Summary: "Kafka at " + net.JoinHostPort(first.Host, strconv.Itoa(int(first.Port)))}
	if n := len(cluster.Brokers); n > 1 { // a single broker has no replicas to configure
		found.Summary += fmt.Sprintf(", one of %d brokers", n)
		found.Warnings = riskyDefaults(ctx, k, first.NodeID)
	}
	return found, nil
}

var risks = []struct{ name, value, warning string }{
	{"min.insync.replicas", "1", "a leader may accept a message that no other broker has: set it to 2 on the brokers or on each topic"},
	{"unclean.leader.election.enable", "true", "a replica that lacks accepted messages may become leader: set it to false on the brokers or on each topic"},
}

// riskyDefaults returns a warning for each broker default that can lose messages. It returns none if
// it cannot read the broker's configuration.
func riskyDefaults(ctx context.Context, k *kgo.Client, broker int32) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(broker))}}
	answer, err := request.RequestWith(ctx, k)
	if err != nil || len(answer.Resources) == 0 {
		return nil
	}
	for _, risk := range risks {
		for _, c := range answer.Resources[0].Configs {
			if c.Name == risk.name && c.Value != nil && *c.Value == risk.value {
				warnings = append(warnings, fmt.Sprintf("%s defaults to %s, so %s", risk.name, risk.value, risk.warning))
			}
		}
	}
	return warnings
}
