// Package events has an event that both Watermill's package cqrs and an outbox can send.
package events

import "github.com/outbox-suite/outbox"

// OrderPaid reports one payment for an order.
type OrderPaid struct {
	Order   string
	Payment int
}

// Paid has the name that package cqrs gives to [OrderPaid] by default.
var Paid = outbox.Event[OrderPaid]{Topic: "orders", Type: "events.OrderPaid"}
