package manual_test

import (
	"context"
	"database/sql"
	"log"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/sqlserver"
)

// The pages in reference/engines quote these examples.

//nolint:testableexamples // it needs a database
func Example_postgres() {
	ctx := context.Background()
	db, err := postgres.Open("postgres://app:secret@db:5432/shop?sslmode=verify-full")
	if err != nil {
		log.Fatal(err)
	}
	box, err := outbox.New(db, postgres.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := box.Migrate(ctx); err != nil { // creates or upgrades the tables
		log.Fatal(err)
	}
}

//nolint:testableexamples // it needs a database
func Example_mysql() {
	ctx := context.Background()
	db, err := mysql.Open("mysql://app:secret@db:3306/shop?tls=true")
	if err != nil {
		log.Fatal(err)
	}
	box, err := outbox.New(db, mysql.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := box.Migrate(ctx); err != nil { // creates or upgrades the tables
		log.Fatal(err)
	}
}

//nolint:testableexamples // it needs a database
func Example_sqlite() {
	ctx := context.Background()
	db, err := sqlite.Open("shop.db")
	if err != nil {
		log.Fatal(err)
	}
	box, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := box.Migrate(ctx); err != nil { // creates or upgrades the tables
		log.Fatal(err)
	}
}

//nolint:testableexamples // it needs a database
func Example_sqlserver() {
	ctx := context.Background()
	connector, err := mssql.NewConnector("sqlserver://app:secret@db:1433?database=shop&encrypt=true")
	if err != nil {
		log.Fatal(err)
	}
	connector.SessionInitSQL = "SET LOCK_TIMEOUT 10000" // milliseconds; by default, a wait has no limit
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(30)
	db.SetMaxIdleConns(30)
	db.SetConnMaxLifetime(time.Minute) // leave the old primary after a failover
	box, err := outbox.New(db, sqlserver.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := box.Migrate(ctx); err != nil { // creates or upgrades the tables
		log.Fatal(err)
	}
}

//nolint:testableexamples // it needs a database
func Example_oracle() {
	ctx := context.Background()
	db, err := oracle.Open("oracle://app:secret@db:1521/shop")
	if err != nil {
		log.Fatal(err)
	}
	box, err := outbox.New(db, oracle.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := box.Migrate(ctx); err != nil { // creates or upgrades the tables
		log.Fatal(err)
	}
}
