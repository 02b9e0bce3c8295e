//go:build !linux

package main

import "syscall"

func detached() *syscall.SysProcAttr { return nil }

func killGroup(int) {}
