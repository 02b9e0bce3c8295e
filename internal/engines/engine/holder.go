package engine

// A Holder lets a public type share its engine with this module alone. The type embeds it under an unexported name.
type Holder struct{ held *Engine }

// Hold returns a holder of e.
func Hold(e *Engine) Holder { return Holder{e} }

func (h Holder) heldEngine() *Engine { return h.held }

// Of returns the engine of an outbox.
func Of(outbox interface{ heldEngine() *Engine }) *Engine { return outbox.heldEngine() }
