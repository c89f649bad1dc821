package group

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/types"
)

// jobsTopic is a cluster with one topic, whose number of partitions it is.
type jobsTopic int32

var (
	jobsID = types.TopicID{1}
	jobs0  = types.TopicPartition{Topic: "jobs"}
)

func (j jobsTopic) topic() consumer.Topic {
	return consumer.Topic{Name: "jobs", ID: jobsID, Partitions: int32(j)}
}
func (j jobsTopic) Version() int64                               { return int64(j) }
func (j jobsTopic) ByName(name string) (consumer.Topic, bool)    { return j.topic(), name == "jobs" }
func (j jobsTopic) ByID(id types.TopicID) (consumer.Topic, bool) { return j.topic(), id == jobsID }
func (j jobsTopic) All() iter.Seq[consumer.Topic] {
	return slices.Values([]consumer.Topic{j.topic()})
}

// shareRig is a table whose appends complete at once.
type shareRig struct {
	*testing.T
	table   *Table
	log     []Record
	now     types.Millis
	failure errcode.Code
}

func newShareRig(t *testing.T) *shareRig {
	r := &shareRig{T: t, now: 1}
	r.reload()
	return r
}

func (r *shareRig) reload() {
	r.table = NewTable(Config{OffsetsRetention: 1000, OffsetMetadataMaxBytes: 100, MaxSessionTimeout: 1000, Share: func(string) share.Settings {
		return share.Settings{SessionTimeout: 100, HeartbeatInterval: 10, MaxSize: 3}
	}})
	r.table.SetTopics(jobsTopic(2))
	for _, record := range r.log {
		r.table.Replay(record)
	}
	r.table.Loaded(r.now, &Effects{})
}

func (r *shareRig) step(ev Event) Response {
	var out Effects
	r.table.Step(r.now, ev, &out)
	if len(out.Appends) > 0 && len(out.Replies) > 0 {
		r.Fatalf("%T was answered before its records were durable", ev)
	}
	for i := 0; i < len(out.Appends); i++ {
		if r.failure == errcode.None {
			r.log = append(r.log, out.Appends[i].Records...)
		}
		r.table.Step(r.now, Appended{Token: out.Appends[i].Token, Code: r.failure}, &out)
	}
	if len(out.Replies) == 0 {
		return nil
	}
	return out.Replies[0].Response
}

func (r *shareRig) beat(member string, epoch int32) share.Answer {
	h := share.Heartbeat{MemberID: member, Epoch: epoch}
	if epoch == share.JoinEpoch {
		h.Topics = []string{"jobs", "missing"}
	}
	return r.step(ShareHeartbeat{Request: 1, Group: "g", Heartbeat: h}).(ShareHeartbeatResponse).Answer
}

func (r *shareRig) claim(owner uint64, initial types.Offset) DeliveryEntry {
	return r.store(DeliveryEntry{Claim: true, Start: initial, Delivery: Delivery{Owner: owner}})
}

func (r *shareRig) save(owner, sequence uint64, start types.Offset, ranges string) errcode.Code {
	return r.store(DeliveryEntry{Start: start, Delivery: Delivery{Owner: owner, Sequence: sequence, Ranges: ranges}}).Code
}

func (r *shareRig) store(e DeliveryEntry) DeliveryEntry {
	e.TopicID = jobsID
	return r.step(StoreDelivery{Request: 1, Group: "g", Entries: []DeliveryEntry{e}}).(StoreDeliveryResponse).Entries[0]
}

func (r *shareRig) mirror(partition int32, offset types.Offset, metadata string) {
	r.step(MirrorOffsets{Request: 1, Group: "g", Offsets: []MirrorOffset{{Topic: "jobs", Partition: partition, Offset: offset, LeaderEpoch: types.NoLeaderEpoch, Metadata: metadata, LogEnd: 1000}}})
}

func (r *shareRig) expect(got, want any) {
	r.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.Fatalf("got %v, want %v", got, want)
	}
}

func (r *shareRig) assignments() (all [][]int32) {
	for _, m := range r.table.DescribeShare("g").Members {
		var numbers []int32
		for _, p := range m.Assignment {
			numbers = append(numbers, p.Number)
		}
		all = append(all, numbers)
	}
	return all
}

func TestShareMembersSharePartitionsAndSurviveALoad(t *testing.T) {
	r := newShareRig(t)
	r.expect(r.beat("a", 7).Code, errcode.UnknownMemberID)
	r.expect(r.table.Groups(), 0)
	a := r.beat("a", 0)
	r.expect(r.assignments(), "[[0 1]]")
	r.expect(a.Epoch, 2)
	r.expect(r.beat("a", a.Epoch).HasAssignment, false)
	r.expect(r.beat("a", a.Epoch+1).Code, errcode.FencedMemberEpoch)
	r.beat("b", 0)
	c := r.beat("c", 0)
	r.expect(r.beat("d", 0).Code, errcode.GroupMaxSizeReached)
	r.reload()
	r.expect(r.assignments(), "[[0] [1] [0]]")
	r.table.SetTopics(jobsTopic(4))
	r.now += 50
	r.expect(r.beat("c", c.Epoch).HasAssignment, true)
	r.expect(r.assignments(), "[[0 3] [1] [2]]")
	r.expect(r.step(DeleteGroup{Request: 1, Group: "g"}), CodeResponse{errcode.NonEmptyGroup})
	r.now += 60
	r.step(Tick{})
	r.expect(r.assignments(), "[[0 1 2 3]]")
	r.beat("c", share.LeaveEpoch)
	r.reload()
	r.now += 1e6
	r.step(SweepOffsets{})
	r.expect(r.table.List(nil, nil), "[{g share share Empty 0 <nil> 0 0 0}]")
	if _, due := r.table.Deadline(); due {
		t.Fatal("an empty group has a timer")
	}
	r.step(DeleteGroup{Request: 1, Group: "g"})
	r.reload()
	r.expect(r.table.Groups(), 0)
}

func TestAShareMemberIsStoredByItsNextHeartbeatAfterAFailure(t *testing.T) {
	r := newShareRig(t)
	r.failure = errcode.CoordinatorNotAvailable
	r.expect(r.beat("a", 0).Code, r.failure)
	r.failure = errcode.None
	r.beat("a", 0)
	r.reload()
	r.expect(r.assignments(), "[[0 1]]")
}

func TestOnlyTheLatestClaimStoresDeliveryState(t *testing.T) {
	r := newShareRig(t)
	r.expect(r.claim(1, 10).Code, errcode.GroupIDNotFound)
	r.beat("a", 0)
	r.expect(r.claim(1, types.NoOffset).Code, errcode.OffsetNotAvailable)
	r.expect(r.claim(1, 10).Start, 10)
	r.expect(r.save(1, 2, 20, "\x01\x01\x03\x00"), errcode.None)
	r.expect(r.save(1, 1, 15, ""), errcode.FencedStateEpoch)
	r.reload()
	written := len(r.log)
	r.expect(r.save(1, 2, 20, "\x01\x01\x03\x00"), errcode.None)
	r.expect(len(r.log), written)
	second := r.claim(2, 99)
	r.expect([]any{second.Start, []byte(second.Ranges)}, "[20 [1 1 3 0]]")
	r.expect(r.save(1, 3, 30, ""), errcode.FencedStateEpoch)
	r.expect(r.table.StartOffsets("g"), "[jobs-0 jobs-1]")
	r.expect(r.table.StartOffsets("g")[0].Finished, 3)
}

func TestOtherWritesDiscardDeliveryStateAndFenceTheLeader(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*shareRig)
		start  types.Offset
	}{
		"mirrored at the same offset": {func(r *shareRig) { r.mirror(0, 20, ShareStart) }, 20},
		"truncated below the start":   {func(r *shareRig) { r.step(Clamp{Request: 1, Cuts: []Cut{{TopicPartition: jobs0, Offset: 5}}}) }, 5},
		"truncated within the ranges": {func(r *shareRig) { r.step(Clamp{Request: 1, Cuts: []Cut{{TopicPartition: jobs0, Offset: 22}}}) }, 20},
		"reset": {func(r *shareRig) {
			r.step(AlterStartOffsets{Request: 1, Group: "g", Offsets: []CommitOffset{{Topic: "jobs", Offset: 7}}})
		}, 7},
	} {
		t.Run(name, func(t *testing.T) {
			r := newShareRig(t)
			r.mirror(0, 10, ShareStart)
			r.claim(1, 0)
			r.save(1, 1, 20, "\x01\x01\x03\x00")
			r.reload()
			c.change(r)
			r.expect(r.save(1, 2, 30, ""), errcode.FencedStateEpoch)
			r.reload()
			e := r.claim(2, 0)
			r.expect([]any{e.Start, len(e.Ranges)}, []any{c.start, 0})
		})
	}
}

func TestMirroredOffsetsDetermineTheGroupsType(t *testing.T) {
	r := newShareRig(t)
	r.mirror(0, 10, "mine")
	r.expect(r.beat("a", 0).Code, errcode.GroupIDNotFound)
	r.mirror(1, 11, ShareStart)
	r.reload()
	r.expect(r.table.List(nil, nil), "[{g share share Empty 0 <nil> 0 0 0}]")
	r.expect(r.table.Offset("g", jobs0).IsShareStart(), true)
	r.beat("a", 0)
	r.beat("a", share.LeaveEpoch)
	r.mirror(1, 12, "")
	r.reload()
	r.expect(r.table.List(nil, nil), "[{g  classic Empty 0 <nil> 0 0 0}]")
	r.expect([]any{r.table.Offset("g", jobs0).Offset, r.table.Offset("g", jobs0).Metadata}, "[10 ]")
}

func TestConsumersCannotUseAShareGroup(t *testing.T) {
	r := newShareRig(t)
	commit := Commit{Request: 1, Group: "g", Generation: -1, Offsets: []CommitOffset{{Topic: "jobs", Metadata: ShareStart}}}
	r.expect(r.step(commit).(CommitResponse).Partitions, []errcode.Code{errcode.InvalidRequest})
	r.mirror(0, 10, ShareStart)
	commit.Offsets[0].Metadata = ""
	r.expect(r.step(commit).(CommitResponse).Code, errcode.GroupIDNotFound)
	r.expect(r.step(TxnCommit{Commit: commit}).(CommitResponse).Code, errcode.GroupIDNotFound)
	r.expect(r.step(DeleteOffsets{Request: 1, Group: "g", Partitions: []types.TopicPartition{jobs0}}).(CommitResponse).Code, errcode.GroupIDNotFound)
	r.expect(r.step(Join{Request: 1, Group: "g", ProtocolType: "consumer", Protocols: []Protocol{{Name: "range"}}}).(JoinResponse).Code, errcode.InconsistentGroupProtocol)
}

func TestStartOffsetsChangeOnlyWithoutMembers(t *testing.T) {
	r := newShareRig(t)
	remove := DeleteStartOffsets{Request: 1, Group: "g", Topics: []string{"jobs", "missing"}}
	alter := AlterStartOffsets{Request: 1, Group: "g", Offsets: []CommitOffset{{Topic: "jobs", Offset: 7}}}
	r.expect(r.step(remove).(StartOffsetsResponse).Code, errcode.GroupIDNotFound)
	r.expect(r.step(alter).(StartOffsetsResponse).Code, errcode.None)
	r.beat("a", 0)
	r.expect(r.step(alter).(StartOffsetsResponse).Code, errcode.NonEmptyGroup)
	r.expect(r.step(remove).(StartOffsetsResponse).Code, errcode.NonEmptyGroup)
	r.beat("a", share.LeaveEpoch)
	r.expect(r.step(remove).(StartOffsetsResponse).Deleted, "map[jobs:true]")
	r.reload()
	r.expect(r.table.List(nil, []string{"Share"}), "[{g share share Empty 0 <nil> 0 0 0}]")
	r.expect(r.claim(1, 5).Code, errcode.OffsetNotAvailable)
}

func TestAFormerLeaderCannotClaim(t *testing.T) {
	r := newShareRig(t)
	r.mirror(0, 10, ShareStart)
	r.claim(1, 0)
	r.expect(r.store(DeliveryEntry{Claim: true, CurrentEpoch: 6, Delivery: Delivery{Owner: 2, LeaderEpoch: 5}}).Code, errcode.FencedLeaderEpoch)
	r.expect(r.save(1, 1, 20, ""), errcode.None)
}

func TestTheFirstClaimLowersAMirroredStartOffsetToThePromotedEnd(t *testing.T) {
	r := newShareRig(t)
	r.mirror(0, 1000, ShareStart)
	claim := DeliveryEntry{Claim: true, Promoted: true, PromotedEnd: 900, Delivery: Delivery{Owner: 1, LeaderEpoch: 9}}
	r.expect(r.store(claim).Start, 900)
	r.save(1, 1, 950, "")
	r.expect(r.store(claim).Start, 950)
	r.step(AlterStartOffsets{Request: 1, Group: "g", Offsets: []CommitOffset{{Topic: "jobs", Offset: 1000, LeaderEpoch: 8}}})
	reset := r.store(claim)
	r.expect([]any{reset.Start, reset.LeaderEpoch}, "[1000 8]")
}

func TestWaitingMembersDoNotStopMirroredStartOffsets(t *testing.T) {
	r := newShareRig(t)
	r.beat("a", 0)
	r.mirror(0, 10, ShareStart)
	r.mirror(0, 11, "a consumer group's")
	r.expect(r.claim(1, 99).Start, 10)
	r.mirror(0, 12, ShareStart)
	r.expect(r.table.Offset("g", jobs0).Offset, 10)
	r.step(MirrorOffsets{Request: 1, Group: "g", Offsets: []MirrorOffset{{Topic: "jobs", Offset: 13, Metadata: ShareStart, LogEnd: 20, Mirrored: true}}})
	r.expect(r.table.Offset("g", jobs0).Offset, 13)
}
