// Package chain tests the whole chain, from a producer's commit to a handler's. A seed mixes traffic, operators' commands, deploys,
// restores and copies. The model follows the manual, and checks three rules:
//
//  1. Each committed message is handled once, or was given up on purpose, or health fails until somebody acts.
//  2. No key goes back, unless an operator has accepted that by name.
//  3. Health, Ready and verify tell the truth, both ways.
//
// The conformance suite's drill predicts each state of one outbox. This model knows only what each consumer is owed.
// On SQLite it runs in virtual time.
//
//	OUTBOX_LONG=gate go test ./cmd/outbox/chain              # fixed seeds
//	OUTBOX_LONG=1 go test ./cmd/outbox/chain                 # more of them, fresh
//	OUTBOX_LONG=1 OUTBOX_SEED=42 go test ./cmd/outbox/chain -run 'SQLite/^7$'
//
// A seed fixes the choices, but not the order of goroutines. To add an action, write a method and list it in chain_test.go.
package chain
