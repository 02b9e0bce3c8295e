// Package docker holds what the suite's servers and the tests' brokers need from Docker.
package docker

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
)

// Connect connects to the Docker engine that testcontainers would use. It fails if there is none.
func Connect(ctx context.Context) (c *client.Client, err error) {
	defer func() {
		if r := recover(); r != nil { // testcontainers panics when it finds no engine
			err = fmt.Errorf("%v", r)
		}
		if err != nil {
			c, err = nil, fmt.Errorf("no Docker engine answers: %w", err)
		}
	}()
	found, err := testcontainers.NewDockerClientWithOpts(ctx)
	if err != nil {
		return nil, err
	}
	_, err = found.Ping(ctx, client.PingOptions{})
	return found.Client, err
}

// Bind binds a container's port, such as "5432/tcp", to a port of the host.
func Bind(port string, host netip.Addr, hostPort int) testcontainers.CustomizeRequestOption {
	return testcontainers.WithHostConfigModifier(func(c *container.HostConfig) {
		c.PortBindings = network.PortMap{network.MustParsePort(port): {{HostIP: host, HostPort: strconv.Itoa(hostPort)}}}
	})
}

// HostNetwork puts a container on the host's network.
func HostNetwork() testcontainers.CustomizeRequestOption {
	return testcontainers.WithHostConfigModifier(func(c *container.HostConfig) { c.NetworkMode = "host" })
}

// ControlGroup puts a container below the control group that OUTBOX_TEST_CGROUP names, if it is set.
func ControlGroup() testcontainers.CustomizeRequestOption {
	return testcontainers.WithHostConfigModifier(func(c *container.HostConfig) { c.CgroupParent = os.Getenv("OUTBOX_TEST_CGROUP") })
}
