// Package awsconfig loads the AWS SDK's configuration, for IAM logins to databases and brokers.
package awsconfig

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// Load returns the AWS SDK's default configuration. It uses region if the configuration names no region.
func Load(region string) (aws.Config, error) {
	// The SDK reads these files without a size limit, so check them first. Skip pipes, which can be read only once.
	for _, name := range []string{
		cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()),
		cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()),
		os.Getenv("AWS_CA_BUNDLE"), os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"),
	} {
		info, err := os.Stat(name) //nolint:gosec // the operator names it
		if err == nil && (info.Size() > secret.MaxSize || info.Mode()&fs.ModeDevice != 0) {
			if _, err := secret.ReadBytes(name, secret.MaxSize); err != nil {
				return aws.Config{}, err
			}
		}
	}
	cfg, err := config.LoadDefaultConfig(context.Background(), config.WithDefaultRegion(region))
	if err != nil {
		return cfg, fmt.Errorf("%w: check AWS_PROFILE and the AWS configuration files", err)
	}
	return cfg, nil
}

// Retrieve returns a provider's credentials. Its error has a remedy, and no secret.
func Retrieve(ctx context.Context, provider aws.CredentialsProvider) (aws.Credentials, error) {
	c, err := provider.Retrieve(ctx)
	if err != nil {
		return c, fmt.Errorf("get AWS credentials: %w: give the program a role, or set AWS_PROFILE or AWS_ACCESS_KEY_ID", secret.RedactProcessOutput(err))
	}
	return c, nil
}
