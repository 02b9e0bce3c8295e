package ui_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/ui"
)

// A service mounts the page on its own server, behind a token.
func ExampleNew() {
	ctx := context.Background()
	db, err := sqlite.Open(":memory:")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	box, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := box.Migrate(ctx); err != nil {
		log.Fatal(err)
	}

	const token = "read this from a secret"
	page, err := ui.New(box, ui.Config{Path: "/outbox/", Token: token})
	if err != nil {
		log.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/outbox/", page) // for the charts, also call page.Run in a goroutine

	for _, password := range []string{"wrong", token} {
		request := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/outbox/", nil)
		request.SetBasicAuth("on-call", password)
		answer := httptest.NewRecorder()
		mux.ServeHTTP(answer, request)
		fmt.Println(answer.Code)
	}
	// Output:
	// 401
	// 200
}
