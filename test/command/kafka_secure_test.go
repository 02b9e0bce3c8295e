package command

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// token returns an unsigned token of the user "oauthbearer", which the broker accepts until it expires.
func token(expires time.Time) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"oauthbearer","exp":%d}`, expires.Unix())) + "."
}

// Each mechanism logs in. Each permission in docs/deliver/brokers/kafka.md is needed, the log names it while
// it is missing, and no other is needed. Neither a refused login nor a missing permission costs an attempt.
func TestSecureKafka(t *testing.T) {
	level.Long(t, "starts Kafka")
	t.Parallel()
	k := kafkatest.StartSecure(t)
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		k.AddUser(t, strings.ToLower(mechanism.String()), "hunter2", mechanism)
	}
	for _, c := range []struct {
		name         string // of the mechanism, user, topic and group
		option       string
		wrong, right string
		transactions bool
	}{
		{"plain", "password_file", "sesame", "hunter2", false},
		{"scram-sha-256", "password_file", "sesame", "hunter2", false},
		{"scram-sha-512", "password_file", "sesame", "hunter2", true},
		{"oauthbearer", "token_file", token(time.Now().Add(-time.Hour)), token(time.Now().Add(time.Hour)), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			await.NoError(t, "the topic", func(ctx context.Context) error { return kafkatest.CreateTopic(ctx, k.Client, c.name, 2, nil) })
			secret := cmdtest.File(t, c.wrong)
			url := "kafka://" + k.TLSAddress + "/?ca=" + k.CA + "&sasl=" + c.name + "&" + c.option + "=" + secret
			producer, service := cmdtest.Migrated(t), cmdtest.Migrated(t)
			if c.option == "password_file" {
				producer.Env["OUTBOX_KAFKA_USER"], service.Env["OUTBOX_KAFKA_USER"] = c.name, c.name
			}
			publish := url
			if c.transactions {
				publish += "&transactional_id=" + c.name
			}

			producer.EnqueueKeys(c.name, 3, "a", "b")
			relay := producer.Go("relay", "--publish", publish, "--breaker-max", "1s", "--max-attempts", "1", "--log-level", "debug")
			relay.Logs("check the SASL mechanism and the credentials")
			cmdtest.WriteFile(t, secret, c.right)
			if c.transactions {
				relay.Logs("Write and Describe on the transactional id")
				k.Allow(t, c.name, kadm.NewACLs().TransactionalIDs(c.name+"-"), kadm.ACLPatternPrefixed, kadm.OpWrite, kadm.OpDescribe)
			}
			relay.Logs("the permission to write to it")
			k.Allow(t, c.name, kadm.NewACLs().Topics(c.name), kadm.ACLPatternLiteral, kadm.OpWrite)
			relay.Await("the delivery", func() bool { return producer.Status("ready")+producer.Status("retry")+producer.Status("held") == 0 })

			receiver := service.Go("receive", "--from", url+"&topics="+c.name+"&group="+c.name, "--log-level", "debug")
			receiver.Logs("the permission Read on the group")
			k.Allow(t, c.name, kadm.NewACLs().Groups(c.name), kadm.ACLPatternLiteral, kadm.OpRead)
			receiver.Logs("the permission Read on the topic")
			k.Allow(t, c.name, kadm.NewACLs().Topics(c.name), kadm.ACLPatternLiteral, kadm.OpRead)
			receiver.Await("all messages", func() bool { return service.Status("ready") == 6 })

			if log := relay.Stop().Err + receiver.Stop().Err; strings.Contains(log, c.wrong) || strings.Contains(log, c.right) {
				t.Errorf("the log shows a secret:\n%s", log)
			}
		})
	}
}
