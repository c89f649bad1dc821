package keepalive

import (
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// limitSilence ignores errors: a socket without these options still works.
func limitSilence(fd int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(Silence.Milliseconds()))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(probeAfter/time.Second))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(probeEvery/time.Second))
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
}

// OnPorts applies the limit to the process's open sockets that have one of the ports at either end. It is for the
// connections of a library that accepts no dialer. A descriptor that is reused meanwhile may get the limit too.
func OnPorts(ports map[int]bool) error {
	dir, err := os.Open("/proc/self/fd")
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	for _, name := range names {
		fd, _ := strconv.Atoi(name) // all are numbers
		local, err := unix.Getsockname(fd)
		if err != nil {
			continue // a file
		}
		remote, _ := unix.Getpeername(fd) // nil for a listener
		if ports[portOf(local)] || ports[portOf(remote)] {
			limitSilence(fd)
		}
	}
	return err
}

func portOf(address unix.Sockaddr) int {
	switch a := address.(type) {
	case *unix.SockaddrInet4:
		return a.Port
	case *unix.SockaddrInet6:
		return a.Port
	}
	return -1
}
