package control_test

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func clusterWithMirror(t *testing.T) (*cluster, control.Me, meta.MirrorRecord) {
	c := newCluster(t)
	me := c.register(1)
	record := meta.MirrorRecord{V: meta.MirrorVersion, Name: "m", Bootstrap: []string{"h:1"}, Want: meta.WantRunning, StartID: "s"}
	c.commit(meta.Plan{Why: "test", Then: []meta.Op{
		meta.Put(c.image.Keys().Mirror("m"), record.Encode()),
	}})
	return c, me, record
}

// withLargeCut adds a consistent point with 100,000 partitions and 1.6 MB of group offsets.
func withLargeCut(record meta.MirrorRecord, at types.Offset) meta.MirrorRecord {
	record.Cut = &meta.ConsistentCut{ID: "c", StartID: "s", Offsets: map[string][]types.Offset{}}
	for topic := range 100 {
		record.Cut.Offsets[fmt.Sprint(topic)] = slices.Repeat([]types.Offset{at}, 1000)
		for n := range int32(4) {
			record.Cut.Groups.Set("g", types.TopicPartition{Topic: fmt.Sprint(topic), Partition: n}, meta.CutOffset{Offset: at, Metadata: fmt.Sprintf("%4000d", n)})
		}
	}
	return record
}

func (c *cluster) planMirror(record meta.MirrorRecord, me control.Me) []meta.Plan {
	c.t.Helper()
	plans, err := control.UpdateMirror(c.image, record, me)
	if err != nil {
		c.t.Fatal(err)
	}
	return plans
}

// requireMirror compares the record with that of a node that watched and of one that starts now.
func (c *cluster) requireMirror(want meta.MirrorRecord) {
	c.t.Helper()
	kvs, revision, err := c.store.Range(c.t.Context(), c.image.Keys().Root())
	if err != nil {
		c.t.Fatal(err)
	}
	slices.Reverse(kvs) // the record before its parts
	loaded, _ := meta.Load("c1", kvs, revision)
	for _, image := range []*meta.Image{c.image, loaded} {
		if e, ok := image.Mirror("m"); !ok || e.Fault != nil || !reflect.DeepEqual(*e.Record, want) {
			c.t.Fatalf("the image has another record; faults: %v", slices.Collect(image.Faults()))
		}
	}
}

func (c *cluster) mirrorParts() []string {
	return slices.Sorted(maps.Keys(maps.Collect(c.image.MirrorParts("m"))))
}

func TestLargeMirrorRecordAppearsAtOnce(t *testing.T) {
	c, me, small := clusterWithMirror(t)
	large := withLargeCut(small, 1_000_000_000)
	large.Return = &meta.Return{Phase: meta.ReturnDone, Topics: []meta.ReturnTopic{{Name: "t", Partitions: make([]meta.ReturnPartition, 20_000)}}}
	for plans := c.planMirror(large, me); len(plans) > 1; plans = c.planMirror(large, me) { // the writer dies after each part
		c.commit(plans[0])
		c.refused(plans[0])
		c.requireMirror(small)
	}
	c.commit(c.planMirror(large, me)...)
	c.requireMirror(large)

	large.Want, large.Cut.Groups.Restored, large.Return.Groups = meta.WantStopped, true, 3
	plans := c.planMirror(large, me)
	if size := len(plans[0].Then[0].Value); len(plans) != 1 || size > 2000 {
		t.Errorf("a change of small fields takes %d transactions, the first of %d bytes", len(plans), size)
	}
	c.commit(plans...)
	c.requireMirror(large)

	c.commit(c.planMirror(small, me)...)
	if c.requireMirror(small); len(c.mirrorParts()) > 0 {
		t.Errorf("unused parts are left: %v", c.mirrorParts())
	}
}

func TestLargeMirrorRecordLosesNoPartToAnotherWriter(t *testing.T) {
	c, me, small := clusterWithMirror(t)
	ours, theirs := withLargeCut(small, 1), withLargeCut(small, 2)
	plans := c.planMirror(ours, me)
	c.commit(plans[:2]...)
	c.commit(c.planMirror(theirs, me)...) // deletes those two
	for _, plan := range plans[2:] {
		c.refused(plan)
	}
	c.requireMirror(theirs)
	c.commit(c.planMirror(ours, me)...)
	c.requireMirror(ours)
	if _, parts := ours.EncodeInParts(); !slices.Equal(c.mirrorParts(), slices.Sorted(maps.Keys(parts))) {
		t.Errorf("%d parts are stored and %d needed", len(c.mirrorParts()), len(parts))
	}
	plan, err := control.DeleteMirror(c.image, "m", me)
	if err != nil {
		t.Fatal(err)
	}
	if c.commit(plan); len(c.mirrorParts()) > 0 {
		t.Errorf("a deleted mirror leaves %v", c.mirrorParts())
	}
}

func TestDamagedMirrorPart(t *testing.T) {
	c, me, small := clusterWithMirror(t)
	large := withLargeCut(small, 1)
	c.commit(c.planMirror(large, me)...)
	key := c.image.Keys().MirrorParts("m") + c.mirrorParts()[0]
	c.commit(meta.Plan{Why: "test", Then: []meta.Op{meta.Put(key, meta.MirrorPartRecord{Data: []byte("{}")}.Encode())}})
	kvs, revision, _ := c.store.Range(t.Context(), c.image.Keys().Root())
	loaded, _ := meta.Load("c1", kvs, revision)
	if _, ok := loaded.Mirror("m"); ok || len(slices.Collect(loaded.Faults())) != 2 {
		t.Errorf("readable: %v, faults: %v", ok, slices.Collect(loaded.Faults()))
	}
	c.commit(c.planMirror(large, me)...)
	c.requireMirror(large)
}
