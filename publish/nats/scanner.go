package nats

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/outbox-suite/outbox/receive"
)

const (
	// mostParts is how many requests a scanner has open. The server answers each with one message.
	mostParts = 16
	// openBytes bounds the size of their answers. The server drops a client that lets too much pile up.
	openBytes = 16 << 20
)

// scanner reads the messages that match any of its filters straight from the stream, in order.
type scanner struct {
	*durable
	filters []string
	at, end uint64     // the sequences after at and up to end are still to be read
	width   uint64     // how many sequences a part covers
	ready   []*message // sorted; those after at must wait
}

// scan returns a scanner for the sequences after at and up to end, which the stream must have reached.
// It also yields the sorted messages that the reader holds, which the stream may have dropped.
func (d *durable) scan(filters []string, at, end uint64, held []*message) *scanner {
	return &scanner{durable: d, filters: filters, at: at, end: end, width: 1, ready: slices.Clone(held)}
}

func (s *scanner) done() bool { return s.at >= s.end && len(s.ready) == 0 }

// next returns the next batch. Only the last can be empty.
func (s *scanner) next(ctx context.Context) ([]*message, error) {
	var batch []*message
	for size := 0; len(batch) < receive.Batch && size < batchBytes && !s.done(); {
		isNext := len(s.ready) > 0 && (s.ready[0].seq <= s.at+1 || s.at >= s.end)
		if !isNext {
			if err := s.readParts(ctx); err != nil {
				return nil, err
			}
			continue
		}
		m := s.ready[0]
		s.ready = s.ready[1:]
		s.at = max(s.at, m.seq)
		batch = append(batch, m)
		size += m.Size()
	}
	return batch, nil
}

// A part is a range of sequences that is read one message after another.
type part struct {
	at, end  uint64 // as in a scanner
	messages []*message
	err      error
}

// readParts reads adjacent parts concurrently. It fits their width to how dense and large the messages are.
func (s *scanner) readParts(ctx context.Context) error {
	parts := make([]part, min(mostParts, 1+openBytes/max(s.conn.MaxPayload(), 1)))
	var reading sync.WaitGroup
	at := s.at
	for i := range parts {
		p := &parts[i]
		p.at, p.end = at, min(at+s.width, s.end)
		at = p.end
		reading.Go(func() { p.err = s.readPart(ctx, p) })
	}
	reading.Wait()
	roomy := true
	for _, p := range parts {
		if p.err != nil {
			return p.err
		}
		s.ready = append(s.ready, p.messages...)
		s.at = p.at
		roomy = roomy && p.fits(3)
		if p.at < p.end { // the later parts would leave a gap
			s.width = max(s.width/2, 1)
			break
		}
	}
	if roomy {
		s.width *= 2
	}
	slices.SortFunc(s.ready, bySeq)
	s.ready = slices.CompactFunc(s.ready, func(a, b *message) bool { return a.seq == b.seq })
	return nil
}

// fits reports whether n times the part's messages stay within its share of memory.
func (p *part) fits(n int) bool {
	size := 0
	for _, m := range p.messages {
		size += m.Size()
	}
	return n*size < batchBytes/mostParts && n*len(p.messages) < receive.Batch/4
}

// readPart reads until the part ends or is full.
func (s *scanner) readPart(ctx context.Context, p *part) error {
	known := make(heads)
	for p.at < p.end && p.fits(1) {
		m, err := s.after(ctx, p.at, s.filters, known)
		if err != nil {
			return err
		}
		if m == nil || m.seq > p.end {
			p.at = p.end
			break
		}
		p.messages = append(p.messages, m)
		p.at = m.seq
	}
	return nil
}

// heads holds the next message of each filter, or nil if there was none.
type heads map[string]*message

// after returns the first message after seq that matches a filter, or nil. It uses and updates known.
func (d *durable) after(ctx context.Context, seq uint64, filters []string, known heads) (first *message, err error) {
	for _, filter := range filters {
		m, asked := known[filter]
		if !asked || m != nil && m.seq <= seq {
			m, err = d.get(ctx, seq+1, filter)
			if err != nil {
				return nil, err
			}
			known[filter] = m
		}
		if first == nil || m != nil && m.seq < first.seq {
			first = m
		}
	}
	return first, nil
}

func bySeq(a, b *message) int { return cmp.Compare(a.seq, b.seq) }
