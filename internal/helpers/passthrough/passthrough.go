// Package passthrough carries what relays, receivers, routers and the built-in sources and publishers must
// tell each other through users' wrappers.
//
// A wrapper holds its source, so nobody else can replace that with one that has other settings. And
// a source must not reach past a wrapper of its sink to store messages. But all wrappers pass the context on.
//
// Answers travel as marks on errors: [OverQuota], [Unreachable] and [AfterLogin].
package passthrough

import (
	"context"
	"time"
)

// Settings override those of a source.
type Settings struct {
	// Start, if set, has the effect of StartingAt.
	Start time.Time
	// Unordered has the effect of AllowUnordered.
	Unordered bool
}

type settingsKey struct{}

// WithSettings returns a context that adds s to the settings of ctx.
func WithSettings(ctx context.Context, s Settings) context.Context {
	outer := SettingsOf(ctx)
	if !outer.Start.IsZero() {
		s.Start = outer.Start
	}
	s.Unordered = s.Unordered || outer.Unordered
	return context.WithValue(ctx, settingsKey{}, s)
}

// SettingsOf returns what [WithSettings] has set.
func SettingsOf(ctx context.Context) Settings {
	s, _ := ctx.Value(settingsKey{}).(Settings)
	return s
}

// A Source applies the [Settings] in the context of Receive.
type Source interface{ readsContext() }

// Applies makes the type that embeds it a [Source].
type Applies struct{}

func (Applies) readsContext() {}

type insistKey struct{}

// WithInsist returns a context with which a receiver's Store works like its Insist.
func WithInsist(ctx context.Context) context.Context {
	return context.WithValue(ctx, insistKey{}, true)
}

// Insists reports whether ctx comes from [WithInsist].
func Insists(ctx context.Context) bool { return ctx.Value(insistKey{}) != nil }

type checkKey struct{}

// WithSinkCheck returns a context with which [CheckSink] calls check.
func WithSinkCheck(ctx context.Context, check func(sink any)) context.Context {
	return context.WithValue(ctx, checkKey{}, check)
}

// CheckSink lets the receiver warn if a wrapper hides the sink's memory. A source that reports losses calls it.
func CheckSink(ctx context.Context, sink any) {
	if check, ok := ctx.Value(checkKey{}).(func(any)); ok {
		check(sink)
	}
}
