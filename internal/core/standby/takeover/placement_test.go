package takeover

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
)

func TestReplacement(t *testing.T) {
	type ids = []types.BrokerID
	plain := []Broker{{ID: 3}, {ID: 1}, {ID: 2}}
	racks := []Broker{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}, {ID: 4, Rack: "c"}}
	stopped := WithStopped([]Broker{{ID: 2}, {ID: 3}}, []ids{{2, 1}, {Guest, 1}})
	for name, c := range map[string]struct {
		replicas, want ids
		count          int
		running        []Broker
		partition      int32
	}{
		"no temporary broker":        {replicas: ids{2, 1}, count: 2, running: plain, want: ids{2, 1}},
		"the others keep the order":  {replicas: ids{3, Guest, 2}, count: 3, running: plain, want: ids{3, 2, 1}},
		"both temporary brokers":     {replicas: ids{Guest, Spare}, count: 2, running: plain, want: ids{1, 2}},
		"partitions are spread":      {replicas: ids{Guest}, count: 1, running: plain, partition: 5, want: ids{3}},
		"another rack comes first":   {replicas: ids{1, Guest, Spare}, count: 3, running: racks, want: ids{1, 3, 4}},
		"a rack is used twice":       {replicas: ids{1, 3, 4, Guest}, count: 4, running: racks, want: ids{1, 3, 4, 2}},
		"a stopped broker stays":     {replicas: ids{9, Guest}, count: 2, running: plain, want: ids{9, 1}},
		"a stopped broker is last":   {replicas: ids{3, Guest}, count: 2, running: stopped, want: ids{3, 2}},
		"a stopped broker is used":   {replicas: ids{3, 2, Guest}, count: 3, running: stopped, want: ids{3, 2, 1}},
		"too few brokers":            {replicas: ids{1, 2, 3, Guest}, count: 4, running: plain, want: ids{1, 2, 3}},
		"no broker runs":             {replicas: ids{Guest, 2}, count: 2, want: ids{2}},
		"during its own replacement": {replicas: ids{3, 1, Guest}, count: 2, running: plain, want: ids{3, 1}},
		"more replicas than wanted":  {replicas: ids{3, 1, 2}, count: 2, running: plain, want: ids{3, 1}},
	} {
		replicas, running := slices.Clone(c.replicas), slices.Clone(c.running)
		got := Replacement(replicas, c.count, running, c.partition)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
		if again := Replacement(got, c.count, running, c.partition); !slices.Equal(again, got) {
			t.Errorf("%s: a repetition changes %v to %v", name, got, again)
		}
		if !slices.Equal(replicas, c.replicas) || !slices.Equal(running, c.running) {
			t.Errorf("%s: the arguments were changed", name)
		}
	}
}
