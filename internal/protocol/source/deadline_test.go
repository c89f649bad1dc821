package source

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAShortDeadlineDoesNotFailOtherRequestsOnTheConnection(t *testing.T) {
	k := newKfake(t, kfake.NumBrokers(1))
	c := openTo(t, k.ListenAddrs(), nil, Options{})
	if _, err := c.Metadata(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	arrived, release := make(chan struct{}), make(chan struct{})
	k.ControlKey(kmsg.DescribeConfigs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		k.DropControl()
		close(arrived)
		k.SleepControl(func() { <-release })
		return nil, nil, false
	})
	slow := make(chan error, 1)
	go func() {
		_, _, err := c.DescribeBroker(t.Context(), 0)
		slow <- err
	}()
	<-arrived
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, _, err := c.DescribeBroker(short, 0); !errors.Is(err, ErrTimeout) {
		t.Errorf("the request with the short deadline got %v", err)
	}
	close(release)
	if err := <-slow; err != nil {
		t.Errorf("the earlier request failed: %v", err)
	}
}
