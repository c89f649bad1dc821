package ports

import (
	"net"
	"testing"
)

func TestAddressesAreDistinctAndFree(t *testing.T) {
	seen := map[string]bool{}
	for range 400 { // enough for random choices to collide
		addr := Address(t)
		l, err := net.Listen("tcp", addr)
		if err != nil || seen[addr] {
			t.Fatalf("%s: returned before: %v, error: %v", addr, seen[addr], err)
		}
		seen[addr] = true
		l.Close()
	}
}
