// Package dockertest runs a broker in a container, so that a test can kill or pause it.
package dockertest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"

	"github.com/outbox-suite/outbox/internal/harness/docker"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// A Container keeps its address and data across restarts.
type Container struct {
	*testcontainers.DockerContainer
	Address string // host:port

	engine *client.Client
	ready  func(ctx context.Context, address string) error
}

// Launch starts an image that listens on port, and waits until ready succeeds. The caller must
// remove the container.
func Launch(tb testing.TB, image, port string, ready func(ctx context.Context, address string) error, options ...testcontainers.ContainerCustomizer) *Container {
	tb.Helper()
	engine, err := docker.Connect(tb.Context())
	if err != nil {
		tb.Fatal(err)
	}
	hostPort := freeport.For(tb)
	c := &Container{Address: freeport.Address(hostPort), engine: engine, ready: ready}
	c.DockerContainer, err = testcontainers.Run(tb.Context(), image, append(options,
		testcontainers.WithLabels(map[string]string{"outbox.containers.pid": strconv.Itoa(os.Getpid())}),
		docker.ControlGroup(), testcontainers.WithExposedPorts(port), docker.Bind(port, netip.MustParseAddr("127.0.0.1"), hostPort))...)
	if err == nil {
		err = c.awaitReady(tb.Context())
	}
	if err != nil {
		tb.Fatal(errors.Join(err, c.Remove()))
	}
	return c
}

// RemoveAfter removes the container when the test ends.
func (c *Container) RemoveAfter(tb testing.TB) {
	tb.Helper()
	tb.Cleanup(func() {
		if err := c.Remove(); err != nil {
			tb.Error(err)
		}
	})
}

// Remove ends the container and deletes its data.
func (c *Container) Remove() error {
	return errors.Join(testcontainers.TerminateContainer(c.DockerContainer, testcontainers.StopTimeout(0)), c.engine.Close())
}

func (c *Container) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	return await.Poll(ctx, func(ctx context.Context) error { return c.ready(ctx, c.Address) })
}

// Start starts the container if it is down, and waits until it is ready.
func (c *Container) Start(ctx context.Context) error {
	if err := c.DockerContainer.Start(ctx); err != nil {
		return err
	}
	return c.awaitReady(ctx)
}

// Kill sends SIGKILL and waits for the container to stop.
func (c *Container) Kill(ctx context.Context) error {
	if _, err := c.engine.ContainerKill(ctx, c.ID, client.ContainerKillOptions{Signal: "SIGKILL"}); err != nil {
		return fmt.Errorf("kill the container: %w", err)
	}
	return await.Poll(ctx, func(ctx context.Context) error {
		state, err := c.State(ctx)
		if err == nil && state.Running {
			return errors.New("the killed container still runs")
		}
		return err
	})
}

// Pause freezes the container.
func (c *Container) Pause(ctx context.Context) error {
	_, err := c.engine.ContainerPause(ctx, c.ID, client.ContainerPauseOptions{})
	return err
}

// Resume undoes Pause.
func (c *Container) Resume(ctx context.Context) error {
	_, err := c.engine.ContainerUnpause(ctx, c.ID, client.ContainerUnpauseOptions{})
	return err
}
