package main

import (
	"context"
	"errors"
	"fmt"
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

// peakMemory returns the most bytes that a process has had in memory.
func peakMemory(pid int) float64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kibibytes float64
	_, _ = fmt.Sscan(rest, &kibibytes) // 0 if the process has ended
	return kibibytes * 1024
}

// postmaster returns the id of the process whose children are all other processes of a PostgreSQL server.
func postmaster(ctx context.Context, db *database) (int, error) {
	var session int
	if err := db.admin.QueryRowContext(ctx, db.base.Thread).Scan(&session); err != nil {
		return 0, err
	}
	name, fields := stat(session)
	if name != "postgres" && name != "postmaster" {
		return 0, errors.New("the server's processes are not visible: run PostgreSQL on this Linux machine, outside a container")
	}
	return fields[statParent], nil
}
