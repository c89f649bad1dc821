// Package ports gives tests TCP ports for servers that start later, or that restart on the same port.
//
// The ports lie below the kernel's ephemeral range, so no connection and no listener on port 0 takes
// one in the meantime. Each is reserved against other test processes until this process exits.
package ports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

const first, count = 20000, 12000

var (
	mu sync.Mutex
	// reservations holds one abstract Unix socket per port, and keeps the collector from closing it.
	reservations []net.Listener
)

// Reserve returns a port that nothing listens on and that no other call returns.
func Reserve() (int, error) {
	start := rand.IntN(count)
	for i := range count {
		port := first + (start+i)%count
		reservation, err := net.Listen("unix", fmt.Sprint("@tidemark-test-port-", port))
		if err != nil {
			continue
		}
		probe, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			_ = reservation.Close()
			continue
		}
		mu.Lock()
		reservations = append(reservations, reservation)
		mu.Unlock()
		return port, probe.Close()
	}
	return 0, errors.New("no loopback port is free")
}

// Free is Reserve for a test.
func Free(t testing.TB) int {
	t.Helper()
	port, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// Address returns 127.0.0.1 with a free port.
func Address(t testing.TB) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", Free(t))
}
