//go:build unix

package child

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// talk runs a script, and returns the numbers that it prints.
func talk(t *testing.T, script string) (*Process, chan int) {
	t.Helper()
	heard := make(chan int, 10)
	p, err := Talk("it", exec.CommandContext(t.Context(), "sh", "-c", script), func(n int) { heard <- n })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p, heard
}

func TestEnds(t *testing.T) {
	// The script exits with the code that it reads.
	const script = `echo oops >&2; echo 1; read code; exit $code`
	for _, c := range []struct {
		name             string
		end              func(p *Process)
		code             int
		wait, unexpected string
	}{
		{"succeeds", func(p *Process) { p.Send(0) }, 0, "<nil>", "it ended by itself: exit status 0: oops"},
		{"fails", func(p *Process) { p.Send(3) }, 3, "it failed: exit status 3: oops", "it ended by itself: exit status 3: oops"},
		{"expected", func(p *Process) { p.Expect(); p.Send(3) }, 3, "it failed: exit status 3: oops", "<nil>"},
		{"killed too late", func(p *Process) { p.Send(3); <-p.Done(); p.Kill() }, 3, "<nil>", "it ended by itself: exit status 3: oops"},
		{"killed", (*Process).Kill, -1, "<nil>", "<nil>"},
		{"stopped", func(p *Process) { p.Stop(syscall.SIGTERM) }, -1, "it failed: signal: terminated: oops", "<nil>"},
		{"stopped in a pause", func(p *Process) { _, _ = p.Pause(), p.Pause(); p.Stop(syscall.SIGTERM) }, -1, "it failed: signal: terminated: oops", "<nil>"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, heard := talk(t, script)
			during, cancel := p.During(t.Context())
			defer cancel(nil)
			if <-heard; p.Ended() || p.Unexpected() != nil || during.Err() != nil {
				t.Fatal("a running process counts as ended")
			}
			c.end(p)
			wait := fmt.Sprint(p.WaitFor(time.Minute))
			if unexpected := fmt.Sprint(p.Unexpected()); wait != c.wait || unexpected != c.unexpected || p.ExitCode() != c.code {
				t.Errorf("got %q, %q and code %d, want %q, %q and code %d", wait, unexpected, p.ExitCode(), c.wait, c.unexpected, c.code)
			}
			if <-during.Done(); !strings.HasSuffix(context.Cause(during).Error(), ": oops") {
				t.Errorf("the context ended with %q, want the log", context.Cause(during))
			}
		})
	}
}

func TestWaitForKills(t *testing.T) {
	p, _ := talk(t, "read never")
	if err := p.WaitFor(time.Millisecond); !p.Ended() || !strings.Contains(fmt.Sprint(err), "did not stop within 1ms") {
		t.Errorf("WaitFor = %v, want a timeout and an ended process", err)
	}
}

func TestHearsAllWholeLines(t *testing.T) {
	p, heard := talk(t, `echo 1; echo 2; printf '"torn'`)
	if err := p.Wait(); err != nil || len(heard) != 2 {
		t.Errorf("got %d lines and %v, want 2 and no error", len(heard), err)
	}
}

// The second round shows that a pause works again after Resume.
func TestPause(t *testing.T) {
	p, heard := talk(t, `while read n; do echo $n; done`)
	for round := range 2 {
		if err := p.Pause(); err != nil {
			t.Fatal(err)
		}
		if !isStopped(t, p) {
			t.Fatalf("round %d: the process runs after Pause", round)
		}
		p.Send(round)
		if err := p.Resume(); err != nil {
			t.Fatal(err)
		}
		select {
		case <-heard:
		case <-time.After(time.Minute):
			t.Fatalf("round %d: the process does not answer after Resume", round)
		}
	}
}

// isStopped asks the system whether a signal has stopped p. Linux may lack ps, and other systems lack /proc.
func isStopped(t *testing.T, p *Process) bool {
	t.Helper()
	pid := strconv.Itoa(p.cmd.Process.Pid)
	if runtime.GOOS == "linux" {
		status, err := os.ReadFile("/proc/" + pid + "/status")
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(status), "State:\tT")
	}
	state, err := exec.CommandContext(t.Context(), "ps", "-o", "state=", "-p", pid).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(state), "T")
}

func TestLogKeepsBothEnds(t *testing.T) {
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `printf 'first%100000s' last; printf . >&2`)
	cmd.Stderr = &stderr
	p, err := Start("it", cmd)
	if err != nil {
		t.Fatal(err)
	}
	err = p.Wait()
	log := p.Log()
	if got := strings.Fields(strings.ReplaceAll(log, ".", "")); err != nil || fmt.Sprint(got) != "[first … last]" || len(log) > 3*kept {
		t.Errorf("got %q in %d bytes and %v, want both ends", got, len(log), err)
	}
	if stderr.String() != "." {
		t.Errorf("the caller's standard error got %q, want a dot", &stderr)
	}
}
