package kafkatest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/test/internal/tlstest"
)

// Admin may do everything on a [Secure] broker. It logs in with PLAIN and [Password].
const Admin = "admin"

// Secure is Apache Kafka with a second listener, which needs TLS, a login and permissions.
// The user "plain" logs in with PLAIN and [Password].
type Secure struct {
	*Server
	TLSAddress string      // host:port of that listener
	CA         string      // the file of its certificate
	Client     *kgo.Client // may do everything
}

// StartSecure starts a broker, which is killed when the test ends.
func StartSecure(t *testing.T) Secure {
	t.Helper()
	ca, config := cmdtest.Authority(t)
	store := cmdtest.File(t, tlstest.Key(t, config)+cmdtest.ReadFile(t, ca))
	address := freeport.Address(freeport.For(t))
	jaas := func(mechanism, module string) string {
		return fmt.Sprintf("listener.name.sasl_ssl.%s.sasl.jaas.config=org.apache.kafka.common.security.%s;", mechanism, module)
	}
	s := Start(t, "listeners=SASL_SSL://"+address, "ssl.keystore.type=PEM", "ssl.keystore.location="+store,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		jaas("plain", fmt.Sprintf("plain.PlainLoginModule required user_plain=%q user_%s=%[1]q", Password, Admin)),
		jaas("scram-sha-256", "scram.ScramLoginModule required"), jaas("scram-sha-512", "scram.ScramLoginModule required"),
		jaas("oauthbearer", `oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker"`),
		"connections.max.reauth.ms=3600000", // so that a session ends with its token
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:"+Admin)
	k, err := kgo.NewClient(kgo.SeedBrokers(s.Address))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return Secure{s, address, ca, k}
}

// AddUser adds a user who logs in with SCRAM.
func (s Secure) AddUser(t *testing.T, user, password string, mechanism kadm.ScramMechanism) {
	t.Helper()
	login := kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: 4096, Password: password}
	answers, err := kadm.NewClient(s.Client).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{login})
	if err = errors.Join(err, answers.Error()); err != nil {
		t.Fatal(err)
	}
}

// Allow gives a user the permissions on the resources of acl.
func (s Secure) Allow(t *testing.T, user string, acl *kadm.ACLBuilder, pattern kadm.ACLPattern, permissions ...kadm.ACLOperation) {
	t.Helper()
	answers, err := kadm.NewClient(s.Client).CreateACLs(t.Context(), acl.Allow("User:"+user).AllowHosts("*").ResourcePatternType(pattern).Operations(permissions...))
	if err != nil || answers[0].Err != nil {
		t.Fatal(answers, err)
	}
}
