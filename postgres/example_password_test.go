package postgres_test

import (
	"context"
	"errors"
	"log"

	"github.com/outbox-suite/outbox/postgres"
)

//nolint:testableexamples // it needs a database
func ExampleOpenWithPassword() {
	// For RDS, call BuildAuthToken of the AWS SDK's package feature/rds/auth here.
	newToken := func(_ context.Context, endpoint, user string) (string, error) {
		return "", errors.New("no token for " + user + " at " + endpoint)
	}

	const dsn = "postgres://relay@shop.abc.eu-west-1.rds.amazonaws.com/shop?sslmode=verify-full&sslrootcert=/etc/rds.pem"
	db, err := postgres.OpenWithPassword(dsn, func(ctx context.Context) (string, error) {
		return newToken(ctx, "shop.abc.eu-west-1.rds.amazonaws.com:5432", "relay")
	})
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
}
