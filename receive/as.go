package receive

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

// As returns the first source in the chain of s that implements T, and reports whether there is one. The chain is s,
// followed by the sources found by calling an Unwrap() Source method repeatedly, as in [errors.As].
//
// Use As instead of a type assertion to find an optional interface. A [Starter] or an [Unordered] from As returns
// sources that still have their wrappers. That works if the wrappers come from [Wrap], or if the
// wrapped source is one of this module. Otherwise As reports false, unless the wrapper has the method itself.
//
// Without Unwrap, a consumer refuses a Start, and refuses a queue without order even with revisions. A wrapper should
// embed the interface [Source], because a concrete source's StartingAt returns a source without the wrapper.
func As[T any](s Source) (T, bool) {
	if t, ok := s.(T); ok {
		return t, true
	}
	var none T
	w, ok := s.(interface{ Unwrap() Source })
	if !ok {
		return none, false
	}
	t, ok := As[T](w.Unwrap())
	if !ok {
		return none, false
	}
	switch inner := any(&t).(type) {
	case *Starter:
		*inner = wrappedStarter{wrapper: s, inner: *inner}
	case *Unordered:
		*inner = wrappedUnordered{wrapper: s, inner: *inner}
	default:
		return t, true
	}
	if !canRewrap(s) {
		return none, false
	}
	return t, true
}

type wrappedStarter struct {
	wrapper Source
	inner   Starter
}

func (w wrappedStarter) StartingAt(t time.Time) Source {
	return rewrap(w.wrapper, w.inner.StartingAt(t), passthrough.Settings{Start: t})
}

type wrappedUnordered struct {
	wrapper Source
	inner   Unordered
}

func (w wrappedUnordered) AllowUnordered() Source {
	return rewrap(w.wrapper, w.inner.AllowUnordered(), passthrough.Settings{Unordered: true})
}

// rewrap returns wrapper around changed, which is its source with new settings. A
// user's wrapper cannot be built again, so its source gets the settings in the context.
func rewrap(wrapper, changed Source, settings passthrough.Settings) Source {
	if w, ok := wrapper.(*wrappedSource); ok {
		return Wrap(changed, w.middleware)
	}
	return &withSettings{Source: wrapper, settings: settings}
}

func canRewrap(wrapper Source) bool {
	_, ours := wrapper.(*wrappedSource)
	_, builtIn := As[passthrough.Source](wrapper)
	return ours || builtIn
}

type withSettings struct {
	Source
	settings passthrough.Settings
}

func (w *withSettings) Unwrap() Source { return w.Source }

func (w *withSettings) Receive(ctx context.Context, sink Sink) error {
	return w.Source.Receive(passthrough.WithSettings(ctx, w.settings), sink)
}
