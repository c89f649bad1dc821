package handover

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/mirrortest"
)

const epoch = 65537

// node has the returned topic t, whose log ends at end, and the group "g" that reads it.
type node struct {
	*Service
	t        *testing.T
	metadata *mirrortest.Node
	server   clients.Server
	now      types.Millis
	end      int64
	left     int
	kafkaID  types.TopicID
	// raisesEpochs is that of the plan for t, and isPlain is set if its log has no markers.
	raisesEpochs, isPlain bool
	// hidesOther adds the topic "other" to the plan, with epochs that cannot be raised.
	hidesOther bool
	// during runs while a request is being handled.
	during func()
}

func newNode(t *testing.T) *node {
	n := &node{t: t, metadata: mirrortest.NewNode(t, 1), now: 1, end: 10, during: func() {}}
	n.metadata.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	now := func() types.Millis { return n.now }
	n.Service = New(Deps{NodeID: 1, Image: n.metadata.Image, Now: now, Clients: clients.New(n.metadata.Image, now),
		MirrorsGroup: func(*meta.MirrorRecord, string) bool { return true },
		Offsets: func(_ context.Context, name string) ([]group.OffsetEntry, errcode.Code) {
			return []group.OffsetEntry{{TopicPartition: types.TopicPartition{Topic: map[string]string{"g": "t"}[name]}}}, errcode.None
		},
		WriteMarker: func(context.Context, api.TxnMarker, types.TopicPartition) wire.ErrCode { n.end++; return wire.None }})
	n.server = n.Clients.Wrap(n.Wrap(n))
	return n
}

// store replaces the return. Unless it has a phase, it is at the start of its handover.
func (n *node) store(ret meta.Return, shifts ...meta.OffsetShift) {
	if ret.Phase == "" {
		ret.Phase = meta.ReturnVerifying
	}
	ret.ID, ret.HandoverAt, ret.Topics = "r", 1, []meta.ReturnTopic{{Name: "t", ID: mirrortest.TopicID, Partitions: []meta.ReturnPartition{{Map: shifts}}}}
	ret.Topics[0].KafkaID = n.kafkaID
	ret.Topics[0].RaisesEpochs = n.raisesEpochs
	if n.hidesOther {
		ret.Topics = slices.Insert(ret.Topics, 0, meta.ReturnTopic{Name: "other", Partitions: []meta.ReturnPartition{{}}})
	}
	rec := meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}, Return: &ret}
	if _, err := n.metadata.Apply(meta.Plan{Why: "test", Then: []meta.Op{meta.Put(n.Image().Keys().Mirror("m"), rec.Encode())}}); err != nil {
		n.t.Fatal(err)
	}
}

func (*node) Drain() {}

func (n *node) Handle(_ context.Context, req *wire.Request) (*wire.Response, error) {
	n.during()
	msg, err := req.Decode()
	out := msg.ResponseKind()
	switch out := out.(type) {
	case *kmsg.MetadataResponse:
		for _, name := range []string{"t", "other"} {
			out.Topics = append(out.Topics, kmsg.MetadataResponseTopic{Topic: &name, Partitions: []kmsg.MetadataResponseTopicPartition{{LeaderEpoch: epoch}}})
		}
	case *kmsg.ListOffsetsResponse:
		out.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{LeaderEpoch: epoch}}}}
	case *kmsg.ProduceResponse:
		p := kmsg.NewProduceResponseTopicPartition()
		p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = 2, epoch
		out.Topics = []kmsg.ProduceResponseTopic{{Topic: "t", Partitions: []kmsg.ProduceResponseTopicPartition{p}}}
	case *kmsg.FetchResponse:
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark = n.end
		for at := msg.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset; at < n.end; at++ {
			raw := batch.NewMarker(batch.Abort, 1, 0, 0, 1)
			if n.isPlain {
				b := batch.NewBuilder(batch.BuilderOptions{})
				b.Append(1, nil, nil)
				raw, err = b.Build()
			}
			batch.Stamp(raw, types.Offset(at), epoch)
			p.RecordBatches = append(p.RecordBatches, raw...)
		}
		out.Topics = []kmsg.FetchResponseTopic{{TopicID: mirrortest.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
	case *kmsg.ShareFetchResponse:
		answerShareFetch(msg.(*kmsg.ShareFetchRequest), out)
	case *kmsg.ShareGroupHeartbeatResponse:
		if msg.(*kmsg.ShareGroupHeartbeatRequest).MemberEpoch == -1 {
			n.left++
		}
	case *kmsg.LeaveGroupResponse:
		n.left++
	case *kmsg.ConsumerGroupHeartbeatResponse:
		out.HeartbeatIntervalMillis = 5000
		if msg.(*kmsg.ConsumerGroupHeartbeatRequest).MemberEpoch == -1 {
			n.left++
		}
	}
	return wire.Encode(req, out), err
}

type conn struct {
	*node
	shared  wire.Conn
	retired int
}

func (n *node) connect(software string) *conn {
	c := &conn{node: n}
	c.shared.Retire = func() { c.retired++ }
	c.send(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software})
	return c
}

func (c *conn) send(msg kmsg.Request) kmsg.Response {
	c.t.Helper()
	req := &wire.Request{Key: wire.Key(msg.Key()), Version: msg.GetVersion(), Body: msg.AppendTo(nil), Conn: &c.shared}
	resp, err := c.server.Handle(c.t.Context(), req)
	if err != nil || req.Key == wire.KeyApiVersions {
		return nil
	}
	out, err := wire.DecodeResponse(req, resp)
	if err != nil {
		c.t.Fatal(err)
	}
	return out
}

// fetch checks the error code, and the epoch of each batch.
func (c *conn) fetch(offset int64, current int32, code wire.ErrCode, want types.LeaderEpoch) {
	c.t.Helper()
	got := c.send(&kmsg.FetchRequest{Version: 13, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{{TopicID: mirrortest.TopicID,
		Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, CurrentLeaderEpoch: current}}}}}).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if wire.ErrCode(got.ErrorCode) != code {
		c.t.Errorf("fetch at %d: error %d, want %s", offset, got.ErrorCode, code)
	}
	for it := batch.Iterate(got.RecordBatches); it.Next(); {
		if it.Header.PartitionLeaderEpoch != want {
			c.t.Errorf("fetch at %d: a batch has epoch %d, want %d", offset, it.Header.PartitionLeaderEpoch, want)
		}
	}
}

func (n *node) expect(unprepared int, end int64) {
	n.t.Helper()
	if got, _ := n.Unprepared("m"); len(got) != unprepared || n.end != end {
		n.t.Errorf("unprepared %+v and log end %d, want %d and %d", got, n.end, unprepared, end)
	}
}

func TestEpochsAreHiddenOnlyForReturnedTopicsAndApplications(t *testing.T) {
	n := newNode(t)
	n.store(meta.Return{})
	for software, want := range map[string]int32{"java": -1, wire.SoftwareName: epoch} {
		c := n.connect(software)
		topics := c.send(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse).Topics
		listed := c.send(&kmsg.ListOffsetsRequest{Version: 7}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].LeaderEpoch
		hint := c.send(&kmsg.ProduceRequest{Version: 11}).(*kmsg.ProduceResponse).Topics[0].Partitions[0].CurrentLeader.LeaderEpoch
		if topics[0].Partitions[0].LeaderEpoch != want || topics[1].Partitions[0].LeaderEpoch != epoch || listed != want || hint != want {
			t.Errorf("%s: metadata %+v, offsets %d, hint %d", software, topics, listed, hint)
		}
		c.fetch(0, -1, wire.None, types.LeaderEpoch(want))
	}
	n.store(meta.Return{Phase: meta.ReturnAborting})
	n.connect("java").fetch(0, epoch, wire.None, epoch)
}

func TestAConsumerIsPreparedByReadingOneBatch(t *testing.T) {
	n := newNode(t)
	idle, behind := n.connect("a"), n.connect("b")
	idle.fetch(10, epoch, wire.None, epoch)
	n.during = func() { n.store(meta.Return{}); n.during = func() {} }
	behind.fetch(0, epoch, wire.None, -1) // it was waiting when the handover began
	n.expect(2, 10)
	behind.fetch(3, 0, wire.None, -1)
	behind.fetch(4, 0, wire.None, -1)
	n.expect(1, 10)
	idle.fetch(10, epoch, wire.ErrNotLeaderOrFollower, -1)
	n.expect(1, 10)
	idle.fetch(10, -1, wire.None, -1)
	idle.fetch(10, -1, wire.None, -1)
	n.expect(1, 11)
	idle.fetch(11, -1, wire.None, -1)
	n.expect(0, 11)

	insisting := n.connect("c")
	insisting.fetch(11, epoch, wire.ErrNotLeaderOrFollower, -1)
	n.expect(1, 11)
	n.now += refreshMs
	insisting.fetch(11, epoch, wire.None, -1)
	n.expect(0, 11)
	n.expectFailed("c")
	insisting.fetch(11, -1, wire.None, -1)
	n.expectFailed()
}

func (n *node) expectFailed(software ...string) {
	n.t.Helper()
	var got []string
	_, failed := n.Unprepared("m")
	for _, c := range failed {
		got = append(got, c.Software)
	}
	if !slices.Equal(got, software) {
		n.t.Errorf("the handover has failed for %q, want %q", got, software)
	}
}

func TestAPlainTopicGetsNoMarker(t *testing.T) {
	n := newNode(t)
	n.isPlain = true
	n.store(meta.Return{})
	idle, behind := n.connect("idle"), n.connect("behind")
	behind.fetch(9, -1, wire.None, -1)
	idle.fetch(10, -1, wire.None, -1)
	n.expect(1, 10)
	behind.fetch(10, -1, wire.None, -1)
	n.expect(0, 10)
	n.expectFailed("idle")
	n.end++
	idle.fetch(11, -1, wire.None, -1)
	n.expectFailed()
}

func TestRaisedEpochsAreShownUntilTheFence(t *testing.T) {
	n := newNode(t)
	n.raisesEpochs = true
	shown := func(c *conn) int32 {
		return c.send(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse).Topics[0].Partitions[0].LeaderEpoch
	}
	for _, software := range []string{"apache-kafka-java", "kgo"} {
		producer, consumer := n.connect(software), n.connect(software)
		n.store(meta.Return{Phase: meta.ReturnVerifying})
		if got := shown(producer); got != epoch {
			t.Errorf("%s gets epoch %d before the fence", software, got)
		}
		n.Reconnect("m")
		consumer.fetch(9, epoch, wire.None, epoch)
		consumer.fetch(10, epoch, wire.None, epoch)
		n.expect(0, 10)
		n.store(meta.Return{Phase: meta.ReturnDraining})
		if got := shown(producer); got != noEpoch {
			t.Errorf("%s gets epoch %d behind the fence", software, got)
		}
		consumer.fetch(9, epoch, wire.None, -1)
		n.store(meta.Return{Phase: meta.ReturnRestoring})
		if got := shown(producer); got != noEpoch || producer.retired > 0 {
			t.Errorf("%s gets epoch %d from a former primary, and %d disconnections", software, got, producer.retired)
		}
	}
}

func TestAFetchThatWaitsUntilTheFenceShowsNoEpoch(t *testing.T) {
	for _, hidesOther := range []bool{false, true} {
		n := newNode(t)
		n.raisesEpochs, n.hidesOther = true, hidesOther
		consumer := n.connect("apache-kafka-java")
		n.store(meta.Return{Phase: meta.ReturnVerifying})
		n.during = func() { n.store(meta.Return{Phase: meta.ReturnDraining}) }
		consumer.fetch(9, epoch, wire.None, -1)
	}
}

func TestAProducerWithoutAcknowledgementsKeepsItsConnection(t *testing.T) {
	n := newNode(t)
	c := n.connect("apache-kafka-java")
	c.send(&kmsg.ProduceRequest{Version: 9, Acks: 0})
	n.store(meta.Return{})
	n.Reconnect("m")
	if c.retired > 0 {
		t.Error("its connection is closed")
	}
}

func TestNoConsumerIsPreparedForLowerOffsets(t *testing.T) {
	for raisesEpochs, shown := range map[bool]types.LeaderEpoch{false: -1, true: epoch} {
		n := newNode(t)
		n.raisesEpochs = raisesEpochs
		n.store(meta.Return{}, meta.OffsetShift{Above: 2, From: 8, To: 5})
		c := n.connect("java")
		c.fetch(9, -1, wire.None, shown)
		c.fetch(10, -1, wire.None, shown)
		n.expect(1, 10)
	}
}

func TestProducersReconnectOnce(t *testing.T) {
	n := newNode(t)
	producer, consumer, follower := n.connect("a"), n.connect("b"), n.connect(wire.SoftwareName)
	for _, c := range []*conn{producer, consumer, follower} {
		c.send(&kmsg.MetadataRequest{Version: 12})
	}
	consumer.fetch(0, epoch, wire.None, epoch)
	n.store(meta.Return{})
	n.Reconnect("m")
	n.store(meta.Return{ReleasedAt: 2})
	n.Reconnect("m")
	if producer.retired != 1 || consumer.retired+follower.retired != 0 {
		t.Errorf("closed: producer %d, consumer %d, follower %d", producer.retired, consumer.retired, follower.retired)
	}
}

func TestMembersLeaveAndStayOut(t *testing.T) {
	n := newNode(t)
	c := n.connect("java")
	check := func(name string, want [5]errcode.Code) {
		t.Helper()
		join := func(member string) errcode.Code {
			return errcode.Code(c.send(&kmsg.JoinGroupRequest{Version: 9, Group: name, MemberID: member}).(*kmsg.JoinGroupResponse).ErrorCode)
		}
		beat := func(epoch int32) errcode.Code {
			return errcode.Code(c.send(&kmsg.ConsumerGroupHeartbeatRequest{Group: name, MemberID: "m", MemberEpoch: epoch}).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
		}
		n.left = 0
		got := [5]errcode.Code{errcode.Code(c.send(&kmsg.HeartbeatRequest{Version: 4, Group: name}).(*kmsg.HeartbeatResponse).ErrorCode), join("m"), join(""), beat(3), beat(0)}
		if got != want || (n.left > 0) != (want[0] != errcode.None) {
			t.Errorf("group %s: %v after %d leaves, want %v", name, got, n.left, want)
		}
	}
	ended := func(held errcode.Code) [5]errcode.Code {
		return [5]errcode.Code{errcode.RebalanceInProgress, errcode.UnknownMemberID, held, errcode.UnknownMemberID, held}
	}
	n.store(meta.Return{})
	check("g", [5]errcode.Code{})
	n.store(meta.Return{ReleasedAt: 1})
	check("g", ended(errcode.CoordinatorLoadInProgress))
	check("other", [5]errcode.Code{})
	n.store(meta.Return{Phase: meta.ReturnDone, ReleasedAt: 1, OpenedAt: 1, HeldUntil: 100})
	check("g", ended(errcode.NotCoordinator))
	c.fetch(0, -1, wire.ErrNotLeaderOrFollower, -1)
	n.now = 100
	check("g", [5]errcode.Code{})
	c.fetch(0, epoch, wire.None, epoch)
}

func TestFranzGoIsNotSentForMetadata(t *testing.T) {
	n := newNode(t)
	n.store(meta.Return{})
	n.connect("kgo").fetch(9, epoch, wire.None, types.NoLeaderEpoch)
	n.connect("apache-kafka-java").fetch(9, epoch, wire.ErrNotLeaderOrFollower, types.NoLeaderEpoch)
}

func TestFranzGoRewindsItsEpochWhileItWrites(t *testing.T) {
	n := newNode(t)
	write := &kmsg.ProduceRequest{Version: 11, Acks: -1}
	old, unacknowledged, java := n.connect("kgo"), n.connect("kgo"), n.connect("apache-kafka-java")
	n.store(meta.Return{})
	for _, c := range []*conn{old, unacknowledged, java} {
		if c.send(write) == nil {
			t.Error("a connection is closed while franz-go would not refresh its metadata")
		}
	}
	n.now += clientinfo.FranzGoRefreshMs
	if old.send(write) != nil {
		t.Error("franz-go's connection stays open")
	}
	if n.connect("kgo").send(write) == nil || java.send(write) == nil ||
		unacknowledged.send(&kmsg.ProduceRequest{Version: 11}) == nil {
		t.Error("a new connection, Java's or a write with acks=0 is dropped")
	}
	topics := old.send(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse).Topics
	if topics[0].Partitions[0].LeaderEpoch != 0 || topics[1].Partitions[0].LeaderEpoch != epoch {
		t.Errorf("metadata %+v", topics)
	}
}

func TestMembersAreMadeToLeaveTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		c := n.connect("java")
		interval := func() int32 {
			beat := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 1}
			return c.send(beat).(*kmsg.ConsumerGroupHeartbeatResponse).HeartbeatIntervalMillis
		}
		n.store(meta.Return{})
		before := interval()
		n.store(meta.Return{ReleasedAt: n.now + 1200})
		if got := interval(); before != clientinfo.LeaveNoticeMs || got != 1200 || n.left > 0 {
			t.Errorf("the intervals are %d and %d, and %d members have left", before, got, n.left)
		}
		began := time.Now()
		code := c.send(&kmsg.HeartbeatRequest{Version: 4, Group: "g"}).(*kmsg.HeartbeatResponse).ErrorCode
		if took := time.Since(began); took != 1200*time.Millisecond || errcode.Code(code) != errcode.RebalanceInProgress {
			t.Errorf("a classic heartbeat gets %d after %s", code, took)
		}
	})
}

func TestLibrdkafkaKeepsTheConnectionsOfItsTransactions(t *testing.T) {
	n := newNode(t)
	c := n.connect("librdkafka")
	c.send(&kmsg.ProduceRequest{Version: 9, Acks: -1, TransactionID: new("billing")})
	n.store(meta.Return{})
	n.Reconnect("m")
	if c.retired > 0 {
		t.Error("its connection is closed")
	}
}
