//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/long"
)

// TestImage builds the Dockerfile and runs the image with a numeric user and a read-only root.
func TestImage(t *testing.T) {
	long.Nightly(t, "builds an image")
	if testing.Short() {
		t.Skip("builds the program once more")
	}
	long.Program(t, "docker")
	command := func(name string, args ...string) (string, error) {
		cmd := exec.CommandContext(context.WithoutCancel(t.Context()), name, args...)
		cmd.Dir = filepath.Join("..", "..")
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=") // without -race, which needs cgo
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	must := func(name string, args ...string) string {
		t.Helper()
		out, err := command(name, args...)
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(out)
	}
	if out, err := command("docker", "info"); err != nil {
		long.Missing(t, "docker", out)
	}
	image, platform := t.TempDir(), "linux/"+runtime.GOARCH
	must("go", "build", "-ldflags=-s", "-tags", "timetzdata", "-o", filepath.Join(image, platform, "outbox"), "./cmd/outbox")
	must("cp", "LICENSE", image)
	tag := fmt.Sprintf("outbox-test-%d", os.Getpid())
	must("docker", "build", "--build-arg", "TARGETPLATFORM="+platform, "--file", "Dockerfile", "--tag", tag, image)
	t.Cleanup(func() { must("docker", "rmi", "--force", tag) })

	// The image's user may write to this volume.
	data := t.TempDir()
	if err := os.Chown(data, 65532, 65532); err != nil {
		t.Skipf("only root can change a folder's owner: %v", err)
	}
	given := []string{
		"run", "--rm", "--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges", "--network=none",
		"--volume", data + ":/data", "--env", "OUTBOX_DSN=sqlite:/data/o.db", "--label", fmt.Sprint("outbox.containers.pid=", os.Getpid()),
	}
	docker := func(args ...string) string {
		t.Helper()
		return must("docker", append(append(slices.Clip(given), tag), args...)...)
	}
	if out := docker(); !strings.Contains(out, "Exit codes:") {
		t.Errorf("without a command, the image printed %s, want the help", out)
	}
	if out := docker("migrate"); !strings.Contains(out, "schema version") {
		t.Errorf("migrate says %s, want the schema version", out)
	}
	s := cmdtest.New(t)
	s.Env["OUTBOX_DSN"] = "sqlite:" + filepath.Join(data, "o.db")
	s.OK(order, "enqueue")
	if out := docker("relay", "--publish", "stdout:", "--until-empty"); !strings.Contains(out, `"type":"order.placed"`) {
		t.Errorf("the relay published %s, want an event of type order.placed", out)
	}
	if user := must("docker", "inspect", "--format", "{{.Config.User}}", tag); user != "65532:65532" {
		t.Errorf("the image's user is %s, want 65532:65532", user)
	}

	// A signal reaches the process and stops the relay gracefully.
	name := tag + "-relay"
	relay := append([]string{"run", "--detach", "--name", name}, given[2:]...)
	must("docker", append(relay, tag, "relay", "--publish", "discard:")...)
	t.Cleanup(func() { _, _ = command("docker", "rm", "--force", name) })
	for !strings.Contains(must("docker", "logs", name), "relay started") {
		if must("docker", "inspect", "--format", "{{.State.Running}}", name) != "true" {
			t.Fatal(must("docker", "logs", name))
		}
	}
	must("docker", "stop", "--time", "30", name)
	if log := must("docker", "logs", name); !strings.Contains(log, "relay stopped") {
		t.Errorf("the relay did not stop gracefully:\n%s", log)
	}
	if code := must("docker", "inspect", "--format", "{{.State.ExitCode}}", name); code != "0" {
		t.Errorf("the container's exit code is %s, want 0", code)
	}
}
