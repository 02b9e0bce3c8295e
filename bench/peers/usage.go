package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The fields of /proc/PID/stat, counted from the one after the program's name.
const (
	statParent   = 1
	statFirstCPU = 11 // user and system time of the process
	statEndedCPU = 13 // the same of its ended children
	statThreads  = 17
	tick         = 10 * time.Millisecond
)

// stat returns a process's name and the fields after it. It returns no fields if there is no such process.
func stat(pid int) (name string, fields []int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(text), "(")
	end := strings.LastIndexByte(rest, ')')
	if end < 0 {
		return "", nil
	}
	for field := range strings.FieldsSeq(rest[end+1:]) {
		n, _ := strconv.Atoi(field) // the fields that matter are numbers
		fields = append(fields, n)
	}
	return rest[:end], fields
}

// cpuTime returns the CPU time so far of a process and its children, ended ones included.
func cpuTime(pid int) (sum time.Duration) {
	all, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range all {
		id, _ := strconv.Atoi(filepath.Base(dir))
		if _, fields := stat(id); fields != nil && (id == pid || fields[statParent] == pid) {
			own := ticks(fields, statFirstCPU)
			if fields[statThreads] == 1 {
				own = max(own, threadTime(id))
			}
			sum += own + ticks(fields, statEndedCPU)
		}
	}
	return sum
}

// ownCPUTime returns the CPU time so far of this process, without its children.
func ownCPUTime() time.Duration {
	_, fields := stat(os.Getpid())
	if fields == nil {
		return 0
	}
	return max(ticks(fields, statFirstCPU), threadTime(os.Getpid()))
}

// ticks returns the sum of a user time and the system time that follows it.
func ticks(fields []int, user int) time.Duration {
	return time.Duration(fields[user]+fields[user+1]) * tick
}

// threadTime returns the CPU time of a process's living threads, or 0 if the kernel does not tell. It is exact, while
// a tick is more than some sessions use in a whole round.
func threadTime(pid int) (sum time.Duration) {
	all, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)) // the pattern is valid
	for _, file := range all {
		var ran time.Duration
		text, _ := os.ReadFile(file)
		_, _ = fmt.Sscan(string(text), &ran)
		sum += ran
	}
	return sum
}

// status returns a number from /proc/PID/status, or 0 if there is no such process.
func status(pid int, name string) (n int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), name+":")
	_, _ = fmt.Sscan(rest, &n)
	return n
}

// peakMemory returns the most bytes that a process has had in memory.
func peakMemory(pid int) float64 { return float64(status(pid, "VmHWM")) * 1024 }

// serverProcess returns the id of the process that, with its children, does all the work of a database server.
func serverProcess(ctx context.Context, db *database) (int, error) {
	var thread int
	if err := db.admin.QueryRowContext(ctx, db.base.Thread).Scan(&thread); err != nil {
		return 0, err
	}
	pid := status(thread, "Tgid")
	name, fields := stat(pid)
	switch name {
	case "postgres", "postmaster":
		return fields[statParent], nil
	case "mysqld", "mariadbd":
		return pid, nil
	}
	return 0, errors.New("the server's processes are not visible: run the database on this Linux machine, outside a container")
}

// A cpuMeter measures the CPU time of this process and of a database server.
type cpuMeter struct {
	pid         int           // the server's, or 0 if it is not visible
	embedded    bool          // the database runs in this process
	own, server time.Duration // at the start
}

func startCPUMeter(ctx context.Context, db *database) cpuMeter {
	if db.engine == sqliteEngine {
		return cpuMeter{embedded: true, own: ownCPUTime()}
	}
	pid, err := serverProcess(ctx, db)
	if err != nil {
		note("CPU time is left out: " + err.Error())
		return cpuMeter{}
	}
	return cpuMeter{pid: pid, server: cpuTime(pid), own: ownCPUTime()}
}

// microseconds returns the CPU times since the start, or NaN if they are unknown.
func (m cpuMeter) microseconds() (own, server float64) {
	own = float64((ownCPUTime() - m.own).Microseconds())
	if m.embedded && own > 0 {
		return own, 0
	}
	if m.pid == 0 {
		return math.NaN(), math.NaN()
	}
	server = float64((cpuTime(m.pid) - m.server).Microseconds())
	return own, server
}
