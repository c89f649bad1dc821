package source

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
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

func TestRequestsForAnyBrokerLeaveASilentOne(t *testing.T) {
	k := newKfake(t, kfake.NumBrokers(2))
	c := openTo(t, k.ListenAddrs(), nil, Options{})
	for range 2 { // the second one connects to the broker that later requests prefer
		if _, err := c.Metadata(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
	}
	silent, asked := c.candidates()[0], make(chan struct{}, 2)
	k.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		if c.addressOf(types.BrokerID(k.CurrentNode())) != silent {
			return nil, nil, false
		}
		asked <- struct{}{}
		return nil, nil, true
	})
	go func() {
		<-asked
		c.SetSilent([]string{silent})
	}()
	ctx, cancel := context.WithTimeout(t.Context(), c.cfg.RequestTimeout/2)
	defer cancel()
	for range 3 {
		if _, err := c.Metadata(ctx, nil); err != nil {
			t.Fatal(err)
		}
		c.rotation++
	}
	if len(asked) > 0 {
		t.Error("the silent broker was asked again")
	}
}

func (c *Client) addressOf(id types.BrokerID) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.brokers[id].Address()
}
