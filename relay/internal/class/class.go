package class

import "time"

// Class is the state of messages that are likely to fail together.
type Class struct {
	Traits
	// Cause is the last failure that tripped the class's breaker.
	Cause error
	// Throttle limits the class while its broker's quota is used up.
	Throttle Throttle

	set                      *Set
	topic                    string // the topic of its first message
	destination              *destination
	batching                 batching
	cost                     cost
	fresh, retries           Flow
	used, accepted, answered time.Time
	failedCalls              int // a handler's, since its last success

	breaker  breaker
	asked    time.Time // the end of the delay that the broker asked for
	reported bool      // its breaker was last reported as open
}

func (c *Class) calls() int { return c.fresh.calls + c.retries.calls }

// IsHandler reports whether the class's messages go to a consumer's handler.
func (c *Class) IsHandler() bool { return c.Rules != nil }

// Ignored reports whether a consumer skips the class's messages.
func (c *Class) Ignored() bool { return c.IsHandler() && c.Rules.Ignored }

// SharesTx reports whether the class's batches are shared transactions.
func (c *Class) SharesTx() bool { return c.IsHandler() && c.Rules.Shares }

// txCalls returns the limit that the class shares with the other handlers that have a transaction, or 0.
func (c *Class) txCalls() int {
	if !c.hasTx() || c.Rules.Consumer == nil {
		return 0
	}
	return int(c.Rules.Consumer.TxCalls.Load())
}

func (c *Class) hasTx() bool { return c.IsHandler() && !c.Rules.WithoutTx }

// txFull reports whether that limit is reached.
func (c *Class) txFull() bool { return c.txCalls() > 0 && c.set.inTx >= c.txCalls() }

// room returns the number of free calls that the class competes for.
func (c *Class) room() int {
	if most := c.txCalls(); most > 0 {
		return min(c.set.Free(), most-c.set.inTx)
	}
	return c.set.Free()
}

// Free returns how many more calls the class could have.
func (c *Class) Free() int {
	if c.IsHandler() && c.Rules.Calls > 0 {
		return min(c.room(), c.Rules.Calls-c.calls())
	}
	return c.room()
}

// Capped reports whether the class has all the calls that its rules allow.
func (c *Class) Capped() bool {
	return c.Rules != nil && c.Rules.Calls > 0 && c.calls() >= c.Rules.Calls
}

// Shared reports whether other classes may need the relay's calls.
func (c *Class) Shared() bool { return c.Name != "" || c.set.Several() }
