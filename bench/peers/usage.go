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
	statFirstCPU = 11 // user and system time of the process, then of its ended children
	statLastCPU  = 14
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
			for _, ticks := range fields[statFirstCPU : statLastCPU+1] {
				sum += time.Duration(ticks) * tick
			}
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
	return time.Duration(fields[statFirstCPU]+fields[statFirstCPU+1]) * tick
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
	own, server time.Duration // at the start
}

func startCPUMeter(ctx context.Context, db *database) cpuMeter {
	pid, err := serverProcess(ctx, db)
	if err != nil {
		note("CPU time is left out: " + err.Error())
		return cpuMeter{}
	}
	return cpuMeter{pid: pid, server: cpuTime(pid), own: ownCPUTime()}
}

// microseconds returns the CPU times since the start, or NaN if they are unknown.
func (m cpuMeter) microseconds() (own, server float64) {
	if m.pid == 0 {
		return math.NaN(), math.NaN()
	}
	own = float64((ownCPUTime() - m.own).Microseconds())
	server = float64((cpuTime(m.pid) - m.server).Microseconds())
	return own, server
}
