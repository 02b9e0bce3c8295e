package nats

import "context"

// scanner reads the messages that match any of its filters from the stream, in order. The stream may grow meanwhile.
type scanner struct {
	*durable
	filters []string
	reached uint64 // the stream is known to have reached this sequence
	heads   map[string]head
}

// A head is the server's answer about one filter.
type head struct {
	next    *message // is nil if the filter had no further message
	reached uint64   // the scanner's, before it asked
}

func (r *reader) scan() *scanner { return &scanner{durable: r.durable, filters: r.filters} }

// after returns the first message after seq, or nil. seq must not decrease between calls.
func (s *scanner) after(ctx context.Context, seq uint64) (first *message, err error) {
	if s.heads == nil {
		s.heads = make(map[string]head)
	}
	for range 2 { // a filter without a message may have got one before the message that a later filter has found
		for _, filter := range s.filters {
			h, asked := s.heads[filter]
			if !asked || h.isStale(seq, first) {
				h.reached = s.reached
				if h.next, err = s.get(ctx, seq+1, filter); err != nil {
					return nil, err
				}
				s.heads[filter] = h
			}
			if h.next == nil {
				continue
			}
			if s.reached = max(s.reached, h.next.seq); first == nil || h.next.seq < first.seq {
				first = h.next
			}
		}
	}
	return first, nil
}

// isStale reports whether the answer may miss a message after seq and before first, which may be nil.
func (h head) isStale(seq uint64, first *message) bool {
	if h.next != nil {
		return h.next.seq <= seq
	}
	return first != nil && h.reached < first.seq
}
