package source

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestGroupsSurviveOneFailingBroker(t *testing.T) {
	k := newKfake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "t"))
	adm, err := kadm.NewOptClient(kgo.SeedBrokers(k.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer adm.Close()
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	for n := range 8 {
		if err := adm.CommitAllOffsets(t.Context(), fmt.Sprint("g", n), offsets); err != nil {
			t.Fatal(err)
		}
	}
	c := openTo(t, k.ListenAddrs(), nil, Options{})
	if _, err := c.Metadata(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	all, err := c.Groups(t.Context())
	if err != nil || len(all) != 8 {
		t.Fatalf("%v, %v", all, err)
	}

	k.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
		return resp, nil, true
	})
	if got, err := c.Groups(t.Context()); err == nil || !slices.Equal(got, all) {
		t.Errorf("with a loading coordinator: %v, %v", got, err)
	}

	k.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
		if k.KeepControl(); k.CurrentNode() != 0 {
			return nil, nil, false
		}
		return nil, fmt.Errorf("broker 0 closes the connection"), true
	})
	want := slices.DeleteFunc(all, func(g GroupListing) bool { return k.CoordinatorFor(g.ID) == 0 })
	if got, err := c.Groups(t.Context()); err == nil || len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("with an unreachable broker: %v, %v; want %v", got, err, want)
	}
}
