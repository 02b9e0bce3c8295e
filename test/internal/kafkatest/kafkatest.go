// Package kafkatest starts brokers for tests: Apache Kafka, or kfake, which needs no Java.
package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/test/internal/ciscript"
	"github.com/outbox-suite/outbox/test/internal/javatest"
)

// Script returns the path of the script that runs Kafka's programs, once it has their jars.
// It skips the test without Java and Maven, and unless slow tests run.
func Script(tb testing.TB) string {
	tb.Helper()
	javatest.Require(tb)
	return script(tb)
}

var script = ciscript.New("kafka", "jars")

// Start starts Apache Kafka with one broker, which needs no login. It is killed when the test ends.
// Each setting has the form name=value.
func Start(tb testing.TB, settings ...string) *Server {
	tb.Helper()
	return StartCluster(tb, 1, settings...)[0]
}

// StartCluster is like [Start] for several brokers. Each is also a controller, and its node id is its index.
// By default, every broker has a replica of each topic, and a majority must be in sync.
//
// The setting listeners adds to a broker's own, so it suits only a single broker.
func StartCluster(tb testing.TB, size int, settings ...string) []*Server {
	tb.Helper()
	script, all := Script(tb), make([]*Server, size)
	var controllers, voters []string
	for id := range all {
		all[id] = &Server{Address: freeport.Address(freeport.For(tb)), dir: tb.TempDir()}
		controllers = append(controllers, freeport.Address(freeport.For(tb)))
		voters = append(voters, fmt.Sprintf("%d@%s", id, controllers[id]))
	}
	common := []string{"controller.quorum.voters=" + strings.Join(voters, ",")}
	for _, name := range []string{"default", "offsets.topic", "transaction.state.log"} {
		common = append(common, fmt.Sprintf("%s.replication.factor=%d", name, size))
	}
	for _, name := range []string{"min.insync.replicas", "transaction.state.log.min.isr"} {
		common = append(common, fmt.Sprintf("%s=%d", name, size/2+1))
	}
	var started sync.WaitGroup
	errs := make([]error, size)
	for id, s := range all {
		listeners := fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", s.Address, controllers[id])
		s.Quiet = true
		s.Args = slices.Concat([]string{script, "serve", s.dir, fmt.Sprint("node.id=", id), listeners}, common)
		for _, setting := range settings {
			if more, ok := strings.CutPrefix(setting, "listeners="); ok {
				setting = listeners + "," + more
			}
			s.Args = append(s.Args, setting)
		}
		s.Ready = func(ctx context.Context) error { return listed(ctx, s.Address, id) }
		tb.Cleanup(func() { _ = s.Kill(context.Background()) })
		started.Go(func() { errs[id] = s.Start(tb.Context()) }) // a broker needs a majority to get ready
	}
	started.Wait()
	if err := errors.Join(errs...); err != nil {
		tb.Fatal(err)
	}
	return all
}

// listed succeeds once the broker at address lists itself among the cluster's.
func listed(ctx context.Context, address string, id int) error {
	k, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RequestRetries(0))
	if err != nil {
		return err
	}
	defer k.Close()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	cluster, err := request.RequestWith(ctx, k)
	if err == nil && !slices.ContainsFunc(cluster.Brokers, func(b kmsg.MetadataResponseBroker) bool { return int(b.NodeID) == id }) {
		err = fmt.Errorf("broker %d has not joined its cluster", id)
	}
	return err
}
