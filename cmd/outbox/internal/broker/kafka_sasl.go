package broker

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/awsconfig"
)

const (
	saslPlain = "plain"
	saslOAuth = "oauthbearer"
	saslIAM   = "aws-msk-iam"
)

// kafkaLogin returns the SASL mechanism for logging in, or nil.
func kafkaLogin(b *brokerURL) sasl.Mechanism {
	switch how := b.options["sasl"]; {
	case how != saslOAuth && (b.has("token_file") || b.has("sasl_extensions")):
		b.failf("options token_file and sasl_extensions need sasl=%s", saslOAuth)
	case how == "", how == "scram-sha-512", how == "scram-sha-256", how == saslPlain:
		return kafkaPassword(b, how)
	case how != saslOAuth && how != saslIAM:
		b.failf("option sasl: use scram-sha-512, scram-sha-256, plain, %s or %s", saslOAuth, saslIAM)
	case b.user != nil || b.has("password_file"):
		b.failf("sasl=%s takes no user or password: leave them out", how)
	case how == saslOAuth:
		return kafkaOAuth(b)
	default:
		return kafkaIAM(b)
	}
	return nil
}

func kafkaPassword(b *brokerURL, how string) sasl.Mechanism {
	access := b.access("OUTBOX_KAFKA")
	if access.user == "" {
		if how != "" || access.hasPassword {
			b.failf("a password or the option sasl needs a user: give it in OUTBOX_KAFKA_USER or in the url")
		}
		return nil
	}
	hashed := func(context.Context) (scram.Auth, error) {
		password, err := access.read()
		return scram.Auth{User: access.user, Pass: password}, err
	}
	switch how {
	case "scram-sha-256":
		return scram.Sha256(hashed)
	case saslPlain:
		return plain.Plain(func(context.Context) (plain.Auth, error) {
			password, err := access.read()
			return plain.Auth{User: access.user, Pass: password}, err
		})
	}
	return scram.Sha512(hashed)
}

// kafkaOAuth reads the token at each login.
func kafkaOAuth(b *brokerURL) sasl.Mechanism {
	extensions := make(map[string]string)
	for _, pair := range b.list("sasl_extensions") {
		name, value, _ := strings.Cut(pair, "=")
		if name == "" || value == "" {
			b.failf("option sasl_extensions: write it as name=value,name=value")
		}
		extensions[name] = value
	}
	token := b.secret("token_file", "OUTBOX_KAFKA_TOKEN")
	if token.first == "" {
		b.failf("sasl=%s needs a token: give the option token_file or set OUTBOX_KAFKA_TOKEN", saslOAuth)
	}
	return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		current, err := token.read()
		return oauth.Auth{Token: current, Extensions: extensions}, err
	})
}

// kafkaIAM signs each login with the AWS SDK's default credentials, which the SDK renews.
func kafkaIAM(b *brokerURL) sasl.Mechanism {
	cfg, err := awsconfig.Load("")
	if err != nil {
		b.failf("sasl=%s: %w", saslIAM, err)
	}
	return aws.ManagedStreamingIAM(func(ctx context.Context) (aws.Auth, error) {
		c, err := awsconfig.Retrieve(ctx, cfg.Credentials)
		if err != nil {
			return aws.Auth{}, err
		}
		return aws.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken}, nil
	})
}
