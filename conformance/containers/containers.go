package containers

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/wait"

	"github.com/outbox-suite/outbox/internal/harness/docker"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// These labels identify the process that started a container, so that a later process on the same
// host can detect an abandoned container.
const (
	labelHost = "outbox.containers.host"
	labelPID  = "outbox.containers.pid"
)

const (
	pullTimeout  = 5 * time.Minute
	startTimeout = 3 * time.Minute // PostgreSQL needs three seconds, on a busy machine more
	pollInterval = 50 * time.Millisecond
)

// obtain pulls the image unless Docker already has it.
func obtain(ctx context.Context, daemon *client.Client, ref string) error {
	if _, err := daemon.ImageInspect(ctx, ref); err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	pull, err := daemon.ImagePull(ctx, ref, client.ImagePullOptions{})
	if err != nil {
		return err
	}
	return pull.Wait(ctx)
}

// startContainer starts a server from an image that the Docker engine has, and
// returns when it answers a query.
func startContainer(ctx context.Context, daemon *client.Client, name, version, ref string) (*Server, error) {
	const attempts = 5
	for attempt := 1; ; attempt++ {
		s, err := startContainerOnce(ctx, daemon, name, version, ref)
		// Try another port if this one was taken in the meantime. On the host's network, a taken port shows
		// only as the server exiting.
		if err == nil || attempt == attempts || errors.Is(err, context.DeadlineExceeded) || !portTaken(err) && !engines[name].onHost() {
			return s, err
		}
	}
}

// onHost reports whether the engine's containers use the host's network.
func (e engine) onHost() bool { return e.listen != nil && os.Getenv(envNetwork) == "host" }

// readyLine returns the wait for a server on the given port. Without a timeout of its own, the wait would end
// after a minute, whatever the deadline around it.
func (e engine) readyLine(port string) *wait.LogStrategy {
	line := strings.ReplaceAll(e.ready, "{port}", port)
	return wait.ForLog(line).WithOccurrence(e.readyAt).WithPollInterval(pollInterval).WithStartupTimeout(startTimeout)
}

func portTaken(err error) bool {
	return strings.Contains(err.Error(), "port is already allocated") ||
		strings.Contains(err.Error(), "address already in use")
}

func startContainerOnce(ctx context.Context, daemon *client.Client, name, version, ref string) (_ *Server, err error) {
	e := engines[name]
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	host, bind, err := addresses(ctx, daemon)
	if err != nil {
		return nil, err
	}
	hostPort, err := freeport.Reserve(ctx)
	if err != nil {
		return nil, err
	}
	self, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	password := rand.Text() + "-aA1" // the suffix satisfies every engine's password rules

	cmd, listens, network := e.cmd, strings.TrimSuffix(e.port, "/tcp"), docker.Bind(e.port, bind, hostPort)
	if e.onHost() {
		listens, network = strconv.Itoa(hostPort), docker.HostNetwork()
		cmd = slices.Concat(cmd, e.listen(listens))
	}

	ctr, err := testcontainers.Run(
		ctx, ref,
		testcontainers.WithEnv(e.env(password)),
		testcontainers.WithCmd(cmd...),
		testcontainers.WithLabels(map[string]string{
			labelHost: self,
			labelPID:  strconv.Itoa(os.Getpid()),
		}),
		testcontainers.WithExposedPorts(e.port),
		network,
		docker.ControlGroup(),
		testcontainers.WithWaitStrategyAndDeadline(startTimeout, e.readyLine(listens)),
	)
	s := &Server{Engine: name, from: "container of " + ref, docker: daemon, ctr: ctr}
	defer func() {
		if err != nil && ctr != nil {
			err = errors.Join(err, testcontainers.TerminateContainer(ctr, testcontainers.StopTimeout(0)))
		}
	}()
	if err != nil {
		return nil, err
	}

	s.DSN = e.dsn(version, password, net.JoinHostPort(host, strconv.Itoa(hostPort)))
	if err := awaitAnswer(ctx, e, s.DSN, s.exited); err != nil {
		return nil, err
	}
	s.Version, err = serverVersion(ctx, e, s.DSN)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// addresses returns the host that reaches a container's ports and the address to bind them to. For a local
// Docker daemon it uses the numeric loopback, because localhost may resolve to ::1, where nothing listens.
//
// testcontainers would guess from files such as /.dockerenv that the tests run in a
// sibling container, and use a gateway address. If they really do, set
// TESTCONTAINERS_HOST_OVERRIDE.
func addresses(ctx context.Context, daemon *client.Client) (host string, bind netip.Addr, err error) {
	remote := strings.HasPrefix(daemon.DaemonHost(), "tcp:") || os.Getenv("TESTCONTAINERS_HOST_OVERRIDE") != ""
	if !remote {
		loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
		return loopback.String(), loopback, nil
	}
	provider, err := testcontainers.NewDockerProvider()
	if err != nil {
		return "", bind, err
	}
	defer func() { err = errors.Join(err, provider.Close()) }()
	host, err = provider.DaemonHost(ctx)
	return host, netip.IPv4Unspecified(), err
}

// awaitAnswer waits until the server answers a query. It fails if ctx ends
// or the server exits. Log lines and open ports are not enough: a server accepts
// connections before it can serve them.
func awaitAnswer(ctx context.Context, e engine, dsn string, exited func(context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	db, err := e.open(dsn)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	answer := cmp.Or(e.answer, "SELECT 1")
	for {
		var one int
		queryErr := db.QueryRowContext(ctx, answer).Scan(&one)
		if queryErr == nil {
			return nil
		}
		if err := exited(ctx); err != nil {
			return fmt.Errorf("no answer: %w: %w", err, queryErr)
		}
		if !backoff.Sleep(ctx, pollInterval) {
			return fmt.Errorf("no answer: %w: %w", ctx.Err(), queryErr)
		}
	}
}

func serverVersion(ctx context.Context, e engine, dsn string) (_ string, err error) {
	db, err := e.open(dsn)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return e.version(ctx, db)
}

// An owned container belongs to a test process of this host.
type owned struct {
	id  string
	pid int
}

// list returns the containers of this host's test processes, running or not.
func list(ctx context.Context, daemon *client.Client) ([]owned, error) {
	self, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	found, err := daemon.ContainerList(ctx, client.ContainerListOptions{
		All:     true,
		Filters: make(client.Filters).Add("label", labelHost+"="+self),
	})
	if err != nil {
		return nil, err
	}
	var all []owned
	for _, c := range found.Items {
		pid, err := strconv.Atoi(c.Labels[labelPID])
		if err != nil {
			return nil, fmt.Errorf("container %s: label %s: %w", c.ID, labelPID, err)
		}
		all = append(all, owned{c.ID, pid})
	}
	return all, nil
}

// sweep removes containers left by dead processes. It leaves failures to the next
// sweep, since another process may be removing the same container.
func sweep(ctx context.Context, daemon *client.Client) error {
	all, err := list(ctx, daemon)
	if err != nil {
		return err
	}
	for _, c := range all {
		if gone(c.pid) {
			_, _ = daemon.ContainerRemove(ctx, c.id, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
		}
	}
	return nil
}

// gone reports whether the process certainly no longer exists.
func gone(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	return errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}
