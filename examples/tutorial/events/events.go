// Package events declares the message that the services of docs/start/tutorial.md share.
package events

import "github.com/outbox-suite/outbox"

// Order is a customer's order.
type Order struct {
	ID       int64  `json:"id"`
	Customer string `json:"customer"`
	Cents    int    `json:"cents"`
}

// OrderPlaced announces a new order.
var OrderPlaced = outbox.Event[Order]{Topic: "orders", Type: "order.placed"}
