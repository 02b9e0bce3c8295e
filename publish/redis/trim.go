package redis

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// trimStep is the most entries that one trim removes, so that it blocks the server only briefly.
	trimStep = 10_000
	// nodeSize is the most entries in a node of a stream, by default. A trim removes only whole nodes.
	nodeSize = 100
	// trimAgain is how long a stream that is too long waits for its next trim, if it gets no message.
	trimAgain = 5 * time.Second
	// warnAgain is the time between two equal warnings.
	warnAgain = 10 * time.Minute
)

// trimScript removes a stream's oldest entries, but leaves MaxLen of them, and all that a group has not acknowledged.
// It is a script so that no other relay can trim, and no group can appear or move back, between the look and the trim.
//
// It also leaves the entry before a group's first unacknowledged one. That shows a [Source] that it has missed nothing.
//
// It returns the number of entries beyond MaxLen, how many more it was allowed to remove, and the slowest group.
const trimScript = `
local stream, label = KEYS[1], ARGV[3]
local excess = redis.call('xlen', stream) - ARGV[1]
if excess <= 0 then return {0, 0, ''} end

local function padded(id)
	return (id:gsub('%d+', function(n) return ('0'):rep(20 - #n) .. n end))
end
local keep, slowest = '+', ''
local function spare(id, name)
	if keep == '+' or padded(id) < padded(keep) then keep, slowest = id, name end
end
for _, fields in ipairs(redis.call('xinfo', 'groups', stream)) do
	local group = {}
	for i = 1, #fields, 2 do group[fields[i]] = fields[i + 1] end
	if group.name ~= label then spare(group['last-delivered-id'], group.name) end
	if group.pending > 0 then
		local oldest = redis.call('xpending', stream, group.name)[2]
		local before = redis.call('xrevrange', stream, '(' .. oldest, '-', 'count', 1)[1]
		spare(before and before[1] or oldest, group.name)
	end
end

local limit = math.min(excess, ARGV[2])
local removed
if keep == '+' then
	removed = redis.call('xtrim', stream, 'maxlen', '~', ARGV[1], 'limit', limit)
else
	removed = redis.call('xtrim', stream, 'minid', '~', keep, 'limit', limit)
end
return {excess - removed, limit - removed, slowest}`

// A trimmer keeps streams at Config.MaxLen. Each batch trims its streams. A stream that stays too long is
// trimmed again in the background, since it may get no further message and fill the server for all others.
type trimmer struct {
	maxLen int64
	log    *slog.Logger
	client processor
	closed <-chan struct{}

	mu       sync.Mutex
	long     map[string]bool // the streams that wait for the next sweep
	sweeping bool
	warned   map[warning]time.Time
}

// A warning is about a group that holds a stream back or, without a group, about a refused trim.
type warning struct{ stream, group string }

func newTrimmer(cfg Config, client processor, closed <-chan struct{}) *trimmer {
	return &trimmer{
		maxLen: cfg.MaxLen, log: cfg.Logger, client: client, closed: closed,
		long: make(map[string]bool), warned: make(map[warning]time.Time),
	}
}

// send sends the trim of a stream.
func (t *trimmer) send(ctx context.Context, to processor, stream string) *redis.Cmd {
	return send(ctx, to, 3, "eval", trimScript, 1, stream, t.maxLen, trimStep, labelGroup)
}

// follow adds to a pipeline a trim of each stream of the entries. Call done when the entries have their outcomes.
func (t *trimmer) follow(ctx context.Context, pipe redis.Pipeliner, entries []*entry) (done func()) {
	if t.maxLen == 0 {
		return func() {}
	}
	trims := make(map[string]*redis.Cmd)
	for _, e := range entries {
		if trims[e.stream] == nil {
			trims[e.stream] = t.send(ctx, pipe, e.stream)
		}
	}
	return func() {
		for _, e := range entries {
			trim := trims[e.stream]
			delete(trims, e.stream)
			switch {
			case trim == nil:
			case trim.Err() == nil:
				t.note(ctx, e.stream, trim.Val())
			case e.err == nil && t.isDue(warning{stream: e.stream}): // otherwise the entry's error names the cause
				t.log.WarnContext(ctx, "cannot trim a Redis stream, so it grows: grant +eval +xlen +xinfo|groups +xpending +xrevrange +xtrim with ACL SETUSER",
					"stream", e.stream, "error", trim.Err())
			}
		}
	}
}

// note acts on the answer to a trim. It reports whether another trim would remove more at once.
func (t *trimmer) note(ctx context.Context, stream string, answer any) (more bool) {
	excess, spared := number(element(answer, 0)), number(element(answer, 1))
	if excess < nodeSize {
		return false
	}
	t.remember(ctx, stream)
	if spared < nodeSize {
		return true
	}
	if group, _ := element(answer, 2).(string); group != "" && t.isDue(warning{stream, group}) {
		t.log.WarnContext(ctx, "a Redis stream grows beyond maxlen, because a group has not acknowledged its entries: "+
			"run the group's consumer or, if it is gone for good, delete the group with XGROUP DESTROY",
			"stream", stream, "group", group, "entries", t.maxLen+excess, "maxlen", t.maxLen)
	}
	return false
}

// isDue reports whether to log a warning now.
func (t *trimmer) isDue(w warning) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isOld := func(_ warning, at time.Time) bool { return time.Since(at) >= warnAgain }
	if at, ok := t.warned[w]; ok && !isOld(w, at) {
		return false
	}
	maps.DeleteFunc(t.warned, isOld)
	t.warned[w] = time.Now()
	return true
}

// remember adds a stream to the next sweep.
func (t *trimmer) remember(ctx context.Context, stream string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.long[stream] = true
	if !t.sweeping {
		t.sweeping = true
		go t.sweep(context.WithoutCancel(ctx))
	}
}

// sweep trims the streams that are too long, until there is none or the publisher is closed.
func (t *trimmer) sweep(ctx context.Context) {
	for {
		select {
		case <-time.After(trimAgain):
		case <-t.closed:
			return
		}
		streams := t.takeLong()
		if len(streams) == 0 {
			return
		}
		for stream := range streams {
			t.shorten(ctx, stream)
		}
	}
}

// takeLong returns the streams of a sweep. If there is none, sweeping ends.
func (t *trimmer) takeLong() map[string]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	streams := t.long
	t.long = make(map[string]bool)
	t.sweeping = len(streams) > 0
	return streams
}

// shorten trims a stream as far as its groups allow.
func (t *trimmer) shorten(ctx context.Context, stream string) {
	for more := true; more; {
		answer, err := t.send(ctx, t.client, stream).Result()
		if err != nil && !errors.Is(err, redis.ErrClosed) {
			t.remember(ctx, stream) // the next message reports the cause
		}
		more = t.note(ctx, stream, answer)
	}
}
