package donelog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Census finds out why a span has no message of a topic that was asked for: the topic is quiet, or its name is wrong.
type Census struct {
	wanted []string
	prefix string

	unseen []string          // of wanted
	like   map[string]string // for an unseen topic, another that may be meant
	others []string          // the first few, and one more if there are more
	last   string
}

// mostOthers is how many other topics a census names.
const mostOthers = 10

// NewCensus returns a census of some topics. The prefix is that which the relay adds to them, if it is known.
func NewCensus(topics []string, prefix string) *Census {
	return &Census{wanted: topics, prefix: prefix, unseen: slices.Clone(topics), like: make(map[string]string)}
}

// Add takes a page of the span.
func (c *Census) Add(page []Entry) {
	for i := 0; i < len(page) && len(c.unseen) > 0; i++ {
		if page[i].Published {
			c.add(page[i].Topic)
		}
	}
}

func (c *Census) add(topic string) {
	if topic == c.last || len(c.unseen) == 0 {
		return
	}
	c.last = topic
	if slices.Contains(c.wanted, topic) {
		c.see(topic)
		return
	}
	if len(c.others) <= mostOthers && !slices.Contains(c.others, topic) {
		c.others = append(c.others, topic)
	}
	for _, name := range c.unseen {
		if c.like[name] == "" && c.mayMean(name, topic) {
			c.like[name] = topic
		}
	}
}

// A Doubt is a topic without messages so far, and another with some that may be meant.
type Doubt struct{ Topic, Similar string }

// Doubts returns the doubts that have arisen since the last call.
func (c *Census) Doubts() (list []Doubt) {
	for name, like := range c.like {
		list = append(list, Doubt{name, like})
		c.see(name)
	}
	return list
}

func (c *Census) see(topic string) {
	c.unseen = slices.DeleteFunc(c.unseen, func(name string) bool { return name == topic })
	delete(c.like, topic)
}

// mayMean reports whether a name differs from a topic only by case, spaces, a plural or a relay's prefix, or is a list or a
// pattern that has the topic.
func (c *Census) mayMean(name, topic string) bool {
	const separators = ".-_/:"
	topic = strings.ToLower(topic)
	for part := range strings.SplitSeq(strings.ToLower(name), ",") {
		part = strings.TrimSpace(part)
		prefix, ends := strings.CutSuffix(part, topic)
		stem := strings.TrimRight(part, "*>#")
		switch {
		case strings.TrimSuffix(part, "s") == strings.TrimSuffix(topic, "s"),
			ends && (strings.EqualFold(prefix, c.prefix) || strings.TrimRight(prefix, separators) != prefix),
			stem != part && strings.HasPrefix(topic, strings.TrimRight(stem, separators)):
			return true
		}
	}
	return false
}

// Judge ends the census. The note names the topics that the span lacks, and some that it has. The doubt names the topics
// that are probably wrong: the span has a similar one, and the whole log has none of their messages. Either may be empty.
func (c *Census) Judge(ctx context.Context, l *Log) (note, doubt string, _ error) {
	if len(c.unseen) == 0 {
		return "", "", nil
	}
	note = "there is nothing to check for " + quoted(c.unseen) + ": the producer's log has "
	switch {
	case len(c.others) > mostOthers:
		note += "other topics in the span, such as " + quoted(c.others[:mostOthers])
	case len(c.others) > 0:
		note += "other topics in the span: " + quoted(c.others)
	case len(c.unseen) < len(c.wanted):
		note += "no such message in the span"
	default:
		note += "nothing in the span"
	}
	if err := c.acquit(ctx, l); err != nil {
		return "", "", err
	}
	var wrong []string
	for _, name := range c.unseen {
		if like := c.like[name]; like != "" {
			wrong = append(wrong, fmt.Sprintf("%q but has %q", name, like))
		}
	}
	if len(wrong) > 0 {
		doubt = "the producer's log lacks the topic " + strings.Join(wrong, ", and lacks ") + ": name each topic exactly as the producer enqueues it"
	}
	return note, doubt, nil
}

// acquit looks for the suspected topics in the whole log.
func (c *Census) acquit(ctx context.Context, l *Log) error {
	if len(c.like) == 0 {
		return nil
	}
	err := l.Walk(ctx, Span{}, func(page []Entry) error {
		for i := range page {
			c.see(page[i].Topic)
		}
		if len(c.like) == 0 {
			return errAcquitted
		}
		return nil
	})
	if errors.Is(err, errAcquitted) {
		return nil
	}
	return err
}

var errAcquitted = errors.New("the log has each topic")

func quoted(topics []string) string {
	var list []string
	for _, topic := range slices.Sorted(slices.Values(topics)) {
		list = append(list, strconv.Quote(topic))
	}
	return strings.Join(list, ", ")
}
