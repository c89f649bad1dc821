package net

import (
	"net"
	"syscall"
)

// acknowledgeNow stops delaying TCP acknowledgements until the next response. A client that uses
// Nagle's algorithm and sends a request in small writes, as librdkafka does over TLS, would
// otherwise hold the rest of it back for 40 ms. A failure costs only that time.
func acknowledgeNow(nc net.Conn) {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1) })
	}
}
