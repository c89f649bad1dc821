//go:build !linux

package haproxy

import "syscall"

func endsWithTest() *syscall.SysProcAttr { return nil }
