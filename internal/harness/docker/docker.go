// Package docker hides a difference between versions of testcontainers-go. Version 0.42 replaced
// the Docker types in its API, and a service may require a version before or after that. No other
// code may name those types.
package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"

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
	dial := found.Dialer() // it also sets up TLS
	c, err = client.New(client.WithHost(found.DaemonHost()), client.WithAPIVersionFromEnv(),
		client.WithDialContext(func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }))
	if err == nil {
		_, err = c.Ping(ctx, client.PingOptions{})
	}
	return c, err
}

// Bind binds a container's port, such as "5432/tcp", to a port of the host.
func Bind(port string, host netip.Addr, hostPort int) testcontainers.CustomizeRequestOption {
	return hostConfig(testcontainers.WithHostConfigModifier,
		fmt.Appendf(nil, `{"PortBindings": {%q: [{"HostIp": %q, "HostPort": "%d"}]}}`, port, host, hostPort))
}

// HostNetwork puts a container on the host's network.
func HostNetwork() testcontainers.CustomizeRequestOption {
	return hostConfig(testcontainers.WithHostConfigModifier, []byte(`{"NetworkMode": "host"}`))
}

// hostConfig sets fields of a container's host configuration, whose type is T, from JSON.
func hostConfig[T any](with func(func(*T)) testcontainers.CustomizeRequestOption, fields []byte) testcontainers.CustomizeRequestOption {
	return with(func(config *T) {
		if err := json.Unmarshal(fields, config); err != nil {
			panic(err) // the fields belong to Docker's stable API
		}
	})
}
