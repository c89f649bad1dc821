//go:build vm

package vm_test

import (
	"fmt"
	"testing"

	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/process"
)

// The source advertises the addresses of deploy/production.
const (
	routedAddress = "kafka-1.example:9092"
	mirrorAddress = "east-1.example:9094"
)

// source is one broker on the host. Its listeners for the guest, routed and mirror, have TLS, SCRAM and ACLs.
type source struct {
	admin, routed, mirror string
	crash                 func()
}

func startTidemark(t *testing.T, keystore string) source {
	n := process.NewNode(t, process.Binary(t, "guest"))
	free := func() string { return fmt.Sprint("127.0.0.1:", ports.Free(t)) }
	s := source{admin: n.Addr, routed: free(), mirror: free(), crash: n.Kill}
	const listeners = "listeners=ADMIN://%s,ROUTED://%s,MIRROR://%s"
	n.Args = []string{"serve", "--data-dir", t.TempDir(), "--http", n.HTTP}
	n.Set(fmt.Sprintf(listeners, s.admin, s.routed, s.mirror),
		fmt.Sprintf("advertised."+listeners, s.admin, routedAddress, mirrorAddress),
		"listener.security.protocol.map=ADMIN:PLAINTEXT,ROUTED:SASL_SSL,MIRROR:SASL_SSL",
		"inter.broker.listener.name=ADMIN", "ssl.keystore.location="+keystore,
		"authorizer=acl", "super.users=User:ANONYMOUS").StartReady()
	return s
}
