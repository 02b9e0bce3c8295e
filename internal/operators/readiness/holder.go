package readiness

// A Holder lets a relay or a shop's member share its progress with this module alone. It is embedded under an unexported name.
type Holder struct{ held *Progress }

func (h *Holder) holder() *Holder { return h }

type owner interface{ holder() *Holder }

// Give makes p the progress of o. Call it before o runs.
func Give(o owner, p *Progress) { o.holder().held = p }

// Of returns the progress of o.
func Of(o owner) *Progress { return o.holder().held }
