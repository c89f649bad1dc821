package net

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// newByteWaiter returns nil if nc is not a TCP connection. It raises SO_RCVLOWAT for the time of a
// wait. Lowering it again wakes the reader for what has arrived, and so serves as the timeout.
func newByteWaiter(nc net.Conn) byteWaiter {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	// A closed socket or a passed deadline ends the wait, and the read that follows reports it.
	reset := func() {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT, 1) })
	}
	return func(bytes int, timeout time.Duration) (timedOut bool) {
		var timer *time.Timer
		_ = raw.Read(func(fd uintptr) (done bool) {
			if timer != nil {
				return true
			}
			if queued, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ); err != nil || queued >= bytes {
				return true
			}
			if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT, bytes) != nil {
				return true
			}
			timer = time.AfterFunc(timeout, reset)
			return false
		})
		if timer == nil {
			return false
		}
		timedOut = !timer.Stop()
		reset()
		return timedOut
	}
}
