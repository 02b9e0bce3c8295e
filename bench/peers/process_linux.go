package main

import "syscall"

// detached keeps Ctrl-C from a process, since the clean-up still needs it. The process ends with this one.
func detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killGroup kills a detached process and its children.
func killGroup(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) } // it may just have ended
