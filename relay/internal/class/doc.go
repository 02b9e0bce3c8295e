// Package class decides which messages get a relay's publish calls. It is a state machine: the caller
// supplies time, randomness and the broker's answers. It never decides what an error costs.
//
// A [Class] is the messages that are likely to fail together: a topic, or what the publisher names. Its
// new messages and its retries are two [Flow]s, each with a limit of calls. An outage opens the class's
// circuit breaker, which delays the retries.
//
// The files:
//
//   - set.go and class.go: the classes that a relay has met, and their calls
//   - flow.go: limits of calls, taking turns, and when a flow is stuck
//   - breaker.go: the circuit breaker's states, delays and sweeps
//   - outage.go: which answers trip or close the breaker, and the delays that a broker asks for
//   - throttle.go: staying within a broker's quota
//   - batching.go: the size of a handler's batches
//   - mix.go: whether one handler has most of a lane's work
package class
