// Package keepalive makes TCP connections fail when the other side has been silent for a few seconds.
//
// Without that, a connection survives a network partition, but only continues at its next retransmission. The pauses
// between those double, so the wait after the partition is about as long as the partition was.
package keepalive

import (
	"context"
	"net"
	"syscall"
	"time"
)

const (
	// Silence is how long data or a probe may stay unacknowledged.
	Silence = 5 * time.Second
	// probeAfter is the idle time before the first probe, and probeEvery the pause between two.
	probeAfter, probeEvery = 2 * time.Second, time.Second
)

// Dial opens such a connection. The limit applies to the attempt too, but not to the lookup of a name.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{
			Enable: true, Idle: probeAfter, Interval: probeEvery, Count: int((Silence - probeAfter) / probeEvery),
		},
		Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { limitSilence(int(fd)) })
		},
	}
	return dialer.DialContext(ctx, "tcp", address)
}
