package broker

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/awsconfig"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

var (
	// amazonHost matches the region in the host of SQS or SNS, also of a FIPS, dual-stack or VPC endpoint.
	amazonHost = regexp.MustCompile(`(?:^|\.)([a-z]+(?:-[a-z]+)+-\d+)\.(?:vpce\.|queue\.)?(?:amazonaws\.(?:com|com\.cn|eu)|api\.aws)\.?$`)
	amazonPath = regexp.MustCompile(`^(\d{12})(?:/([\w-]+(?:\.fifo)?))?/?$`)
	amazonName = regexp.MustCompile(`^[\w-]+(?:\.fifo)?$`)
)

// parseAmazon reads the URL of SQS or SNS, and returns its account. A name after the account stands for the option one.
func (b *brokerURL) parseAmazon(names optionNames, one string) (account string) {
	path := amazonPath.FindStringSubmatch(b.parsePath(b.known(names)...))
	switch {
	case b.err != nil:
		return ""
	case b.user != nil:
		b.failf("the url takes no user or password: give the program a role, or set AWS_PROFILE or AWS_ACCESS_KEY_ID")
		return ""
	case path == nil:
		b.failf("the path is not an account's 12 digits: write the url as %s://%[1]s.eu-west-1.amazonaws.com/123456789012", b.scheme)
		return ""
	case path[2] != "" && b.has(one):
		b.failf("the path and the option %s both name a %[1]s: give one", one)
	case path[2] != "":
		b.options[one] = path[2]
	case b.has(one) && !amazonName.MatchString(b.options[one]):
		b.failf("option %s: give a name of letters, digits, hyphens and underscores, as in %[1]s=orders.fifo, and no ARN or URL", one)
	}
	return path[1]
}

// amazonStandard reports whether a publisher's destinations are standard ones. The option one is an exact name, which decides that.
func (b *brokerURL) amazonStandard(one string) bool {
	if !b.has(one) {
		return !b.boolean("fifo", true)
	}
	fifo := strings.HasSuffix(b.options[one], ".fifo")
	asked := b.boolean("fifo", fifo)
	if asked != fifo {
		b.failf("option fifo contradicts the %s's name, which ends in .fifo only if it is FIFO: leave the option out", one)
	}
	return !fifo
}

// amazonDestination returns a kind's destination. Name is the publisher's own mapping.
func amazonDestination(one string, name func(topic string, standard bool) string) destinationFunc {
	return func(path string, options url.Values, topic string) string {
		_, inPath, _ := strings.Cut(strings.Trim(path, "/"), "/")
		b := brokerURL{options: map[string]string{"fifo": options.Get("fifo")}}
		return cmp.Or(options.Get(one), inPath, name(options.Get("prefix")+topic, b.amazonStandard(one)))
	}
}

// amazonConfig returns the SDK's configuration for the URL's server. It gets credentials only when a request needs them.
func (b *brokerURL) amazonConfig() aws.Config {
	scheme, tls := "https", b.tls()
	encrypted := b.boolean("tls", true)
	if !encrypted {
		scheme = "http"
		if tls != nil {
			b.failf("options ca, cert and key are for TLS: leave out tls=false")
		}
	}
	endpoint, err := url.Parse(scheme + "://" + b.servers)
	namesHost := err == nil && endpoint.Host == b.servers && endpoint.Hostname() != ""
	if !namesHost || strings.Contains(b.servers, ",") {
		b.failf("the server cannot be used: name one, as in %s.eu-west-1.amazonaws.com", b.scheme)
	}
	if b.err != nil {
		return aws.Config{}
	}
	region := b.options["region"]
	if m := amazonHost.FindStringSubmatch(strings.ToLower(endpoint.Hostname())); m != nil {
		if region != "" && region != m[1] {
			b.failf("option region contradicts the host: leave it out")
		}
		region = m[1]
	}
	cfg, err := awsconfig.Load(region)
	if err != nil {
		b.failf("%w", err)
	}
	cfg.Region = cmp.Or(region, cfg.Region)
	if cfg.Region == "" {
		b.failf("the region is unknown: add the option region, or set AWS_REGION")
	}
	cfg.BaseEndpoint = new(endpoint.String())
	cfg.ConfigSources = nil // so that no variable or profile can replace the URL's server
	cfg.Credentials = rereading(cfg.Credentials, region)
	if tls != nil {
		client, ok := cfg.HTTPClient.(*awshttp.BuildableClient)
		if !ok {
			client = awshttp.NewBuildableClient()
		}
		cfg.HTTPClient = client.WithTransportOptions(func(t *http.Transport) {
			tls.RootCAs = cmp.Or(tls.RootCAs, t.TLSClientConfig.RootCAs) // from AWS_CA_BUNDLE
			t.TLSClientConfig = tls
		})
	}
	return cfg
}

// rereading returns credentials that follow AWS's credentials file. The SDK renews those of a role, but reads that file
// only once. Publishers and sources empty the cache when AWS refuses what it holds.
func rereading(provider aws.CredentialsProvider, region string) aws.CredentialsProvider {
	var last aws.Credentials // the cache makes one call at a time
	return aws.NewCredentialsCache(aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
		if file, ok := strings.CutPrefix(last.Source, "SharedConfigCredentials: "); ok && secret.Rereadable(file) {
			cfg, err := awsconfig.Load(region) //nolint:contextcheck // it only reads files
			if err != nil {
				return aws.Credentials{}, fmt.Errorf("read the AWS credentials again: %w", err)
			}
			provider = cfg.Credentials
		}
		if own, ok := provider.(*aws.CredentialsCache); ok && last.HasKeys() && !last.Expired() { // so AWS has refused them
			own.Invalidate()
		}
		c, err := provider.Retrieve(ctx)
		if err == nil {
			last = c
		}
		return c, err
	}))
}
