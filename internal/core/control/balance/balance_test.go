package balance

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func TestPlanProperties(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		brokers, rackCount, factor := 1+r.IntN(7), 1+r.IntN(3), 1+r.IntN(3)
		racks, old := map[int32]string{}, 1+r.IntN(brokers)
		for b := range brokers {
			racks[int32(b)] = fmt.Sprint(b % rackCount)
		}
		partitions := make([]Partition, r.IntN(60))
		for i := range partitions {
			partitions[i].Topic = fmt.Sprint(r.IntN(5))
			for _, b := range r.Perm(old)[:1+r.IntN(old)] {
				partitions[i].Replicas = append(partitions[i].Replicas, int32(b))
			}
		}
		plan, held := Plan(racks, partitions, factor), make([]int, brokers)
		for i, replicas := range plan {
			on, in := map[int32]bool{}, map[string]bool{}
			for _, b := range replicas {
				held[b]++
				on[b], in[racks[b]] = true, true
			}
			want := max(len(partitions[i].Replicas), min(factor, brokers))
			if len(replicas) != want || len(on) != want || len(in) != min(want, rackCount) {
				t.Fatalf("seed %d: %v becomes %v in %d racks", seed, partitions[i].Replicas, replicas, len(in))
			}
			partitions[i].Replicas = replicas
		}
		if rackCount == 1 && slices.Max(held)-slices.Min(held) > 1 {
			t.Fatalf("seed %d: replicas per broker: %v", seed, held)
		}
		if !reflect.DeepEqual(Plan(racks, partitions, factor), plan) {
			t.Fatalf("seed %d: a second plan differs", seed)
		}
	}
}

func TestGrowthSpreadsLeadersAndKeepsFixedPartitions(t *testing.T) {
	partitions := slices.Repeat([]Partition{{Topic: "t", Replicas: []int32{1}}}, 12)
	plan := Plan(map[int32]string{1: "", 2: "", 3: ""}, append(partitions, Partition{"u", []int32{1}, true}), 3)
	var leaders [4]int
	for _, replicas := range plan[:12] {
		leaders[replicas[0]]++
	}
	if leaders != [4]int{0, 4, 4, 4} || !slices.Equal(plan[12], []int32{1}) {
		t.Errorf("plan %v", plan)
	}
}
