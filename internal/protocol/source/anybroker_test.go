package source

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

func TestALearnedAddressPassesToAnotherCluster(t *testing.T) {
	for name, secured := range map[string][]kfake.Opt{"open": nil,
		"secured": {kfake.EnableSASL(), kfake.Superuser("PLAIN", "u", "p")}} {
		t.Run(name, func(t *testing.T) {
			ours, other := newKfake(t), newKfake(t, append(secured, kfake.ClusterID("other"))...)
			c := openTo(t, ours.ListenAddrs(), nil, Options{ClusterID: "source-cluster"})
			old := netip.MustParseAddrPort(other.ListenAddrs()[0])
			c.brokers[0] = Broker{Host: old.Addr().String(), Port: int32(old.Port())}

			if _, err := c.brokerConn(t.Context(), 0, purposeFetches); err == nil || errors.Is(err, ErrOtherCluster) {
				t.Errorf("a fetch at the old address: %v", err)
			}
			if md, err := c.Metadata(t.Context(), nil); err != nil || md.ClusterID != "source-cluster" {
				t.Fatalf("%+v, %v", md, err)
			}
			if _, err := c.brokerConn(t.Context(), 0, purposeFetches); err != nil {
				t.Errorf("a fetch at the new address: %v", err)
			}
		})
	}
}

func TestOneBootstrapAddressPassesToAnotherCluster(t *testing.T) {
	ours, other := newKfake(t), newKfake(t, kfake.ClusterID("other"))
	c := openTo(t, []string{other.ListenAddrs()[0], ours.ListenAddrs()[0]}, nil, Options{ClusterID: "source-cluster"})
	if _, err := c.Metadata(t.Context(), nil); err != nil {
		t.Error(err)
	}
}
