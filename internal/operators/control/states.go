package control

import "github.com/outbox-suite/outbox/dialect"

// WaitingStates returns the states of the messages that are not done: ready, and every parked state.
func WaitingStates() []string {
	return []string{dialect.Ready, dialect.Scheduled, dialect.Retry, dialect.Shelved, dialect.Held, dialect.Dead}
}
