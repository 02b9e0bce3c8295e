//go:build unix

package serve

import (
	"os"
	"os/signal"
	"syscall"
)

// onWakeSignal calls wake at each SIGUSR1 until stop is called.
func onWakeSignal(wake func()) (stop func()) {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGUSR1)
	go func() {
		for range caught {
			wake()
		}
	}()
	return func() {
		signal.Stop(caught)
		close(caught)
	}
}
