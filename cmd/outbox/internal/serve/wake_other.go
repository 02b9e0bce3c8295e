//go:build !unix

package serve

// onWakeSignal does nothing, because this system has no SIGUSR1.
func onWakeSignal(func()) (stop func()) { return func() {} }
