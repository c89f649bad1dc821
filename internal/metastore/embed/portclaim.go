package embed

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"syscall"
)

// portClaims keeps the claims' sockets open until the process exits.
var portClaims sync.Map

// claimPort returns false if another node on this machine has picked the port. A node that waits
// to join does not listen yet, so its ports look free. Only Linux has the abstract sockets for this.
func claimPort(port int) bool {
	if runtime.GOOS != "linux" {
		return true
	}
	claim, err := net.Listen("unix", fmt.Sprint("@tidemark-metadata-port-", port))
	if err == nil {
		portClaims.Store(port, claim)
	}
	return !errors.Is(err, syscall.EADDRINUSE)
}
