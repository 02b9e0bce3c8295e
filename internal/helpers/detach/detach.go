// Package detach lets work outlive its request, but not its server.
package detach

import "context"

type lifeKey struct{}

// Limit returns a base context for a server's requests. Its end also ends the results of [Context].
func Limit(life context.Context) context.Context { return context.WithValue(life, lifeKey{}, life) }

// Context returns a context with the values of ctx, which does not end with it. It ends with the argument of
// [Limit], if ctx comes from there. The caller must call cancel.
func Context(ctx context.Context) (detached context.Context, cancel context.CancelFunc) {
	detached, end := context.WithCancel(context.WithoutCancel(ctx))
	life, ok := ctx.Value(lifeKey{}).(context.Context)
	if !ok {
		return detached, end
	}
	forget := context.AfterFunc(life, end)
	return detached, func() { forget(); end() }
}
