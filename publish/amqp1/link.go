package amqp1

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"
)

const (
	// attachTimeout bounds the attach of a link, and an exchange of a token.
	attachTimeout = 30 * time.Second
	// idleTimeout is how long an unused link stays, at least. It goes within twice that, before Service Bus would detach it.
	idleTimeout = 4 * time.Minute
)

var (
	errIdle     = errors.New("the link was idle")
	errReplaced = errors.New("the link was replaced")
)

// A link sends to one address. It has its own session, because a broker may end a session for one link's fault.
type link struct {
	address string
	conn    *connection

	life context.Context //nolint:containedctx // its cause says why the link ended
	end  context.CancelCauseFunc

	ready  chan struct{} // closed once sender is set; never, if the attach fails
	sender *amqp.Sender

	turn    chan struct{}           // held by the call that writes
	writing atomic.Pointer[pending] // nil between writes
	used    atomic.Bool             // a call has used it since the last look
	calls   int                     // those that use it now; Publisher.mu guards it
}

// link returns the link to an address. A new one attaches in the background, so that it can outlast a short call.
// The caller must leave the link.
func (p *Publisher) link(address string) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.links[address]
	if l == nil || l.life.Err() != nil || l.conn.ended() {
		l = &link{address: address, conn: p.acquire(), ready: make(chan struct{}), turn: make(chan struct{}, 1)}
		l.life, l.end = context.WithCancelCause(l.conn.life)
		p.links[address] = l
		go p.run(l)
	}
	l.used.Store(true)
	l.calls++
	return l
}

// leave ends l if it was replaced, and this was its last call.
func (p *Publisher) leave(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.calls--
	if l.calls == 0 && p.links[l.address] != l {
		l.end(errReplaced)
	}
}

// replace gives the next call to l's address a link on another connection. The calls under way still get their answers.
func (p *Publisher) replace(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !l.conn.retired {
		p.renewals.Do(func() { l.conn.retired = true })
	}
	if l.conn.retired && p.links[l.address] == l {
		delete(p.links, l.address)
	}
}

// run holds l's session from its beginning to its end.
func (p *Publisher) run(l *link) {
	defer func() {
		p.mu.Lock()
		if p.links[l.address] == l {
			delete(p.links, l.address)
		}
		p.mu.Unlock()
		p.release(l.conn)
	}()
	if err := l.conn.await(l.life); err != nil {
		return
	}
	session, err := l.conn.newSession()
	if err != nil {
		l.end(err)
		return
	}
	l.end(p.serve(l, session))
	_ = session.Close(l.conn.life) // this also ends a write that waits for credit
}

// serve attaches l, and renews its token until l ends. It returns why l ended.
func (p *Publisher) serve(l *link, session *amqp.Session) error {
	var claim claim
	if p.tokens != nil {
		if err := p.renew(l, &claim); err != nil {
			return err
		}
	}
	if err := p.attach(l, session); err != nil {
		return err
	}
	idle := time.NewTicker(idleTimeout)
	defer idle.Stop()
	for {
		select {
		case <-l.life.Done():
			return nil
		case <-idle.C:
			used := l.used.Swap(false)
			if !used {
				return errIdle
			}
		case <-claim.due:
			if err := p.renew(l, &claim); err != nil {
				return err
			}
		}
	}
}

func (p *Publisher) attach(l *link, session *amqp.Session) (err error) {
	ctx, cancel := context.WithTimeout(l.life, attachTimeout)
	defer cancel()
	var options amqp.SenderOptions
	// Without a capability, Artemis would create a missing address without a queue, and drop its messages.
	if l.conn.isArtemis() {
		options.TargetCapabilities = []string{"queue"}
		if p.cfg.Multicast {
			options.TargetCapabilities = []string{"topic"}
		}
	}
	l.sender, err = session.NewSender(ctx, l.address, &options)
	if err == nil {
		close(l.ready)
	}
	return err
}
