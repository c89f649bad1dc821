package cluster

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
)

// TxnPartitions is how many partitions __transaction_state has here.
const TxnPartitions = 2

// TxnWorld is what a run with transactions has beside the rest: transactional
// producers, readers of committed records, and __transaction_state.
type TxnWorld struct {
	Cluster *Cluster
	k       *kernel.Kernel
	p       *kernel.Process // of producers and readers
	work    sync.WaitGroup
	Topic   types.TopicID // of __transaction_state
	Begun   bool
	ids     []*TxnID
	readers []*StableReader
	groups  []*groupReader // where transactions commit offsets
	judge   *txnJudge      // of this cluster; nil where there are several
	ear     TxnObserver
	// succeed begins the next instance of an id; nil: it begins here.
	succeed func(id *TxnID)
	// Attempted, if not nil, is told of each batch that comes to a broker.
	Attempted func(m *Machine, p int32, raw []byte)
	// route is nil unless running clients move between clusters.
	route TxnRoute
}

// TxnObserver hears what clients of transactions do and are told.
type TxnObserver interface {
	Begins(x *TxnClient) *TransactionRun
	Answers(m *Machine, id *TxnID, code wire.ErrCode)
	Initialised(m *Machine, x *TxnClient, r *kmsg.InitProducerIDResponse)
	Hears(id types.ProducerID, epoch int16)
	Acknowledged(m *Machine, t *TransactionRun, p int32, base types.Offset, raw []byte)
	Decided(m *Machine, t *TransactionRun, commit bool)
	Delivered(r *StableReader, h *batch.Header, raw []byte, isAborted bool)
}

// TxnID is a transactional id. One instance of its program after the other works under
// it, and now and then two at a time.
type TxnID struct {
	Name  string
	Bumps bool // its clients take a new epoch from every end (KIP-890)
	// TwoPhase clients initialize for each transaction, and wait before they commit it.
	TwoPhase  bool
	instances int
	Current   *TxnClient
	// late are batches that nobody acknowledged, as they were sent; they may come again.
	late []lateBatch
}

type lateBatch struct {
	partition int32
	req       *kmsg.ProduceRequest
}

// TxnClient is one instance: a program that begins, writes and ends transactions.
type TxnClient struct {
	World       *TxnWorld
	ID          *TxnID
	number      int
	started     time.Duration
	coordinator types.BrokerID // as it believes; 0: it must look
	ProducerID  types.ProducerID
	Epoch       int16
	Run         *TransactionRun // the newest
	renew       bool            // it doesn't know what became of a batch: it needs a new epoch (KIP-360)
	sequences   map[int32]int32
	leaders     map[int32]types.BrokerID
	sleeps      time.Duration // before its next step
	Rest        time.Duration // before another instance begins, where this one has died
	// Stopped: it has died, or was told that another one has taken its place.
	Stopped bool
	// refused: the partition isn't written here, or not any more.
	refused   bool
	committed time.Duration // when a transaction was last committed, -1: never
}

func (c *Cluster) txnPartition(id string) meta.PartitionID {
	return meta.PartitionID{Topic: c.txns.Topic, Number: statelog.PartitionFor(id, TxnPartitions)}
}

// orderTxns has the state topic made, until it is there; then producers and readers begin.
func (c *Cluster) orderTxns() {
	if c.Options.Txns == 0 || c.Host != nil {
		return
	}
	d := c.Kernel.Dice("transactions' topic")
	if c.txns == nil {
		w := &TxnWorld{Cluster: c, k: c.Kernel, p: kernel.NewProcess(c.Kernel, "transactions' clients", 1)}
		w.judge = newTxnJudge(w)
		w.ear = w.judge
		for i := range w.Topic {
			w.Topic[i] = byte(d.IntN(256))
		}
		for i := range c.Options.Txns {
			w.ids = append(w.ids, &TxnID{Name: fmt.Sprintf("txn-id-%d", i), Bumps: d.Chance(0.5)})
		}
		c.txns = w
	}
	c.Kernel.After(300*time.Millisecond, "transactions' topic ordered", func() {
		switch {
		case !c.Check.hasTxns:
			c.Operate(d, "create the transactions' topic", func(m *Machine) error {
				return c.CreateInternal(m, transactions.StateTopic, c.txns.Topic, TxnPartitions)
			})
			c.Kernel.After(time.Second, "transactions' topic ordered", c.orderTxns)
		case c.Topic.IsZero(), c.Options.TxnOffsets && !c.Check.hasOffsets:
			c.Kernel.After(time.Second, "transactions' topic ordered", c.orderTxns)
		default:
			c.txns.begin()
		}
	})
}

func (w *TxnWorld) begin() {
	if w.Begun {
		return
	}
	w.Begun = true
	for _, id := range w.ids {
		w.Start(id)
	}
	w.StartReaders()
	if w.Cluster.Options.TxnOffsets {
		for _, id := range w.ids {
			r := &groupReader{w: w, id: id}
			w.groups = append(w.groups, r)
			w.p.Go(&w.work, r.run)
		}
	}
}

// StartReaders starts a read_committed consumer on each partition.
func (w *TxnWorld) StartReaders() {
	for p := range w.Cluster.Options.Partitions {
		r := &StableReader{w: w, partition: int32(p)}
		w.readers = append(w.readers, r)
		w.p.Go(&w.work, r.run)
	}
}

// HostTxns prepares a site for transactional clients that the host starts and checks.
// succeed starts the next instance of an id, here or at another site.
func (c *Cluster) HostTxns(ids []*TxnID, ear TxnObserver, succeed func(*TxnID)) *TxnWorld {
	c.txns = &TxnWorld{Cluster: c, k: c.Kernel, p: kernel.NewProcess(c.Kernel, c.Prefix+"transactions' clients", 1), ids: ids, ear: ear, succeed: succeed}
	return c.txns
}

// topicID is the id of the topic that is written to.
func (w *TxnWorld) topicID() types.TopicID {
	if w.Cluster.Host != nil {
		return w.Cluster.TopicID()
	}
	return w.Cluster.wantTopic
}

// Start begins another instance under an id; the one before isn't asked.
func (w *TxnWorld) Start(id *TxnID) {
	id.instances++
	x := &TxnClient{World: w, ID: id, number: id.instances, started: w.k.Now, ProducerID: types.NoProducer, Epoch: -1, committed: -1, leaders: map[int32]types.BrokerID{}}
	id.Current = x
	w.k.Note(x.Who(), "begins")
	w.p.Go(&w.work, x.live)
}

func (x *TxnClient) Who() string { return fmt.Sprintf("%s/%d", x.ID.Name, x.number) }

func (x *TxnClient) dice() kernel.Dice { return x.World.k.Dice(x.Who()) }

// live is the instance's program.
func (x *TxnClient) live() {
	for !x.Stopped && !x.IsDone() {
		if x.ProducerID == types.NoProducer || x.renew {
			x.init()
		} else {
			x.transact()
		}
		if x.refused && !x.mayMove() {
			x.Stop("its records are refused here")
		}
		x.pause(20*time.Millisecond, 300*time.Millisecond)
	}
	if x.ID.Current == x && !x.IsDone() && !x.World.Cluster.mutation.noSuccessors { // it was fenced, by a time-out or another one that has gone
		x.World.k.After(x.Rest+x.dice().Between(100*time.Millisecond, 2*time.Second), "another instance", func() {
			switch {
			case x.ID.Current != x:
			case x.World.succeed != nil:
				x.World.succeed(x.ID)
			default:
				x.World.Start(x.ID)
			}
		})
	}
}

// IsDone: after the faults each id commits one transaction, and rests.
func (x *TxnClient) IsDone() bool {
	return x.World.Cluster.healed && x.committed >= x.World.Cluster.healedAt
}

// pause waits, or longer if the plan says so.
func (x *TxnClient) pause(lo, hi time.Duration) {
	_, _ = x.World.p.Wait(x.World.p.Context(), x.dice().Between(lo, hi), nil) // nothing ends it
	for x.sleeps > 0 && !x.World.Cluster.healed {
		span := min(x.sleeps, 500*time.Millisecond)
		x.sleeps -= span
		_, _ = x.World.p.Wait(x.World.p.Context(), span, nil)
	}
}

// Stop ends the instance: it is fenced, or has died.
func (x *TxnClient) Stop(why string) {
	if !x.Stopped {
		x.Stopped = true
		x.World.k.Note(x.Who(), "stops: %s", why)
	}
}

// ask sends a request to the coordinator. The answer's code is a repeatable one where
// there is no answer.
func (x *TxnClient) ask(req kmsg.Request, code func(kmsg.Response) int16, said func(*Machine, kmsg.Response)) (kmsg.Response, wire.ErrCode) {
	if x.follow(); x.coordinator == 0 && !x.look() {
		return nil, wire.ErrCoordinatorNotAvailable
	}
	run := x.Run
	resp, err := x.World.request(sending{from: x.Who(), to: x.World.Cluster.Machine(x.coordinator), req: req, timeout: workload.ClientTimeout, onTime: !x.ID.Bumps}, func(m *Machine, r kmsg.Response) {
		x.World.ear.Answers(m, x.ID, wire.ErrCode(code(r)))
		if route := x.World.route; route != nil {
			route.Responded(m, x, run, req, r)
		}
		if said != nil {
			said(m, r)
		}
	})
	if err != nil {
		x.coordinator = 0
		return nil, wire.ErrRequestTimedOut
	}
	got := wire.ErrCode(code(resp))
	switch got {
	case wire.ErrNotCoordinator, wire.ErrCoordinatorNotAvailable:
		x.coordinator = 0
	case wire.ErrCoordinatorLoadInProgress:
		x.World.k.Probe("transaction: coordinator loads")
	}
	return resp, got
}

// look asks some broker who coordinates the id.
func (x *TxnClient) look() bool {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKey, req.CoordinatorType = 3, x.ID.Name, 1
	resp, err := x.World.request(sending{from: x.Who(), to: x.World.Cluster.AnyMachine(x.dice()), req: req, timeout: workload.ClientTimeout, onTime: true}, nil)
	if err != nil {
		return false
	}
	if r := resp.(*kmsg.FindCoordinatorResponse); r.ErrorCode == 0 && x.World.Cluster.Machine(types.BrokerID(r.NodeID)) != nil {
		x.coordinator = types.BrokerID(r.NodeID)
	}
	return x.coordinator != 0
}

// isRepeatable tells answers after which a client asks again.
func isRepeatable(code wire.ErrCode) bool {
	switch code {
	case wire.ErrConcurrentTransactions, wire.ErrCoordinatorLoadInProgress, wire.ErrCoordinatorNotAvailable, wire.ErrNotCoordinator, wire.ErrRequestTimedOut:
		return true
	}
	return false
}

// init gets a producer id and an epoch, or the next one.
func (x *TxnClient) init() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 4, &x.ID.Name, int32(x.World.Cluster.Options.TxnTimeout/time.Millisecond)
	req.ProducerID, req.ProducerEpoch = int64(x.ProducerID), x.Epoch
	resp, code := x.ask(req, func(r kmsg.Response) int16 { return r.(*kmsg.InitProducerIDResponse).ErrorCode }, func(m *Machine, r kmsg.Response) {
		x.World.ear.Initialised(m, x, r.(*kmsg.InitProducerIDResponse))
	})
	switch {
	case code == wire.None:
		r := resp.(*kmsg.InitProducerIDResponse)
		x.goOn(r.ProducerID, r.ProducerEpoch)
	case code == wire.ErrConcurrentTransactions:
		x.World.k.Probe("transaction: waits for the one before")
	case !isRepeatable(code):
		x.Stop("InitProducerId: " + code.Error())
	}
}

// goOn takes a producer id and epoch; their sequences begin with 0.
func (x *TxnClient) goOn(pid int64, epoch int16) {
	x.ProducerID, x.Epoch, x.renew, x.sequences = types.ProducerID(pid), epoch, false, map[int32]int32{}
	x.World.ear.Hears(x.ProducerID, epoch)
}

// transact is one transaction from its begin to its end, or as far as it comes.
func (x *TxnClient) transact() {
	d := x.dice()
	t := x.World.ear.Begins(x)
	x.Run = t
	parts := d.Perm(x.World.Cluster.Options.Partitions)[:1+d.IntN(x.World.Cluster.Options.Partitions)]
	good, opened := true, false
	for _, p := range parts {
		if !x.ID.Bumps {
			opened = true
			good = x.add(int32(p))
		}
		for n := 1 + d.IntN(2); n > 0 && good && !x.Stopped; n-- {
			opened = true
			good = x.produce(t, int32(p))
		}
		if !good || x.Stopped {
			break
		}
		x.pause(0, x.World.Cluster.Options.TxnThinks)
	}
	if x.World.Cluster.Options.TxnOffsets && good && !x.Stopped && d.Chance(0.6) {
		good = x.commitOffsets(t)
		x.pause(0, x.World.Cluster.Options.TxnThinks)
	}
	if good {
		x.precommit()
	}
	if opened && !x.Stopped {
		x.end(t, good && d.Chance(0.75))
	}
	if x.ID.TwoPhase {
		x.ProducerID, x.Epoch = types.NoProducer, -1
	}
	if n := len(x.ID.late); x.World.Cluster.Options.TxnLateAtOnce && !good && n > 0 && d.Chance(0.5) {
		x.sendLate(x.ID.late[n-1], d) // its transaction is over, and no newer epoch has come
	}
	x.renew = x.renew || !good && !x.ID.Bumps
}

// addTries is how often a client asks before it aborts.
const addTries = 12

// add has the coordinator add a partition.
func (x *TxnClient) add(p int32) bool {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch = 3, x.ID.Name, int64(x.ProducerID), x.Epoch
	topic := kmsg.NewAddPartitionsToTxnRequestTopic()
	topic.Topic, topic.Partitions = TopicName, []int32{p}
	req.Topics = append(req.Topics, topic)
	return x.addTo("AddPartitionsToTxn", req, func(r kmsg.Response) int16 {
		return r.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// addTo asks the coordinator to take something in, until it says whether it has.
func (x *TxnClient) addTo(what string, req kmsg.Request, codeOf func(kmsg.Response) int16) bool {
	for range addTries {
		_, code := x.ask(req, codeOf, nil)
		switch {
		case code == wire.None:
			return true
		case x.Stopped:
			return false
		case code == wire.ErrProducerFenced, code == wire.ErrInvalidProducerEpoch, code == wire.ErrInvalidProducerIDMapping:
			x.Stop(what + ": " + code.Error())
			return false
		case !isRepeatable(code) && code != wire.ErrUnknownTopicOrPartition:
			x.World.k.Probe("transaction: not added: " + code.Error())
			x.refused = code == wire.ErrPolicyViolation
			return false
		}
		x.pause(20*time.Millisecond, 200*time.Millisecond)
	}
	return false
}

// produce writes one batch, a few times if need be; false: the transaction can only be aborted.
func (x *TxnClient) produce(t *TransactionRun, p int32) bool {
	req, records := x.batchOf(t, p)
	for range x.World.Cluster.Options.TxnTries {
		code := x.sendBatch(t, p, req)
		switch code {
		case wire.None:
			x.sequences[p] += records
			return true
		case wire.ErrInvalidProducerEpoch, wire.ErrProducerFenced, wire.ErrInvalidProducerIDMapping:
			x.Stop("Produce: " + code.Error())
			return false
		case wire.ErrInvalidTxnState, wire.ErrTransactionAbortable, wire.ErrOutOfOrderSequenceNumber, wire.ErrUnknownProducerID:
			x.World.k.Probe("transaction: to be aborted: " + code.Error())
			return false
		case wire.ErrPolicyViolation:
			x.refused = true
			return false
		case wire.ErrNotLeaderOrFollower, wire.ErrRequestTimedOut:
			x.leaders[p] = 0
		}
		if x.Stopped {
			return false
		}
		x.pause(20*time.Millisecond, 300*time.Millisecond)
	}
	x.World.k.Probe("transaction: a batch of unknown fate")
	if x.ID.late = append(x.ID.late, lateBatch{p, req}); len(x.ID.late) > 4 {
		x.ID.late = x.ID.late[1:]
	}
	return false
}

// batchOf makes the transaction's next batch for a partition.
func (x *TxnClient) batchOf(t *TransactionRun, p int32) (*kmsg.ProduceRequest, int32) {
	d := x.dice()
	b := batch.NewBuilder(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch, Transactional: true, Producer: &batch.Producer{ID: x.ProducerID, Epoch: x.Epoch, BaseSequence: x.sequences[p]}})
	records := int32(1 + d.IntN(3))
	for i := range records {
		b.Append(kernel.Epoch2026+types.Millis(x.World.k.Now/time.Millisecond), fmt.Appendf(nil, "key-%d", d.IntN(8)), fmt.Appendf(nil, "%s%d of %s, %d%0*d", TxnMark, t.Number, x.Who(), i, 1+d.IntN(40), 0))
	}
	raw, err := b.Build()
	if err != nil {
		x.World.k.Fail("PANIC", "build: %v", err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.TransactionID, req.Acks, req.TimeoutMillis = 11, &x.ID.Name, -1, 1000
	if x.ID.Bumps {
		req.Version = 12
	}
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = p, raw
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = TopicName, []kmsg.ProduceRequestTopicPartition{part}
	req.Topics = append(req.Topics, topic)
	return req, records
}

func (x *TxnClient) sendBatch(t *TransactionRun, p int32, req *kmsg.ProduceRequest) wire.ErrCode {
	if x.follow(); x.leaders[p] == 0 {
		x.leaders[p], _ = x.World.Cluster.leader(x.World.topicID(), int(p), x.dice(), 0)
	}
	resp, err := x.World.request(sending{from: x.Who(), to: x.World.Cluster.Machine(x.leaders[p]), req: req, timeout: workload.ClientTimeout, comes: x.World.coming(p, req)}, func(m *Machine, r kmsg.Response) {
		if a := producedOf(r); a.ErrorCode == 0 {
			x.World.ear.Acknowledged(m, t, p, types.Offset(a.BaseOffset), req.Topics[0].Partitions[0].Records)
		}
	})
	if err != nil {
		return wire.ErrRequestTimedOut
	}
	return wire.ErrCode(producedOf(resp).ErrorCode)
}

// coming is told where a batch is taken; nil: nobody asks.
func (w *TxnWorld) coming(p int32, req *kmsg.ProduceRequest) func(m *Machine) {
	if w.Attempted == nil {
		return nil
	}
	raw := req.Topics[0].Partitions[0].Records
	return func(m *Machine) { w.Attempted(m, p, raw) }
}

func producedOf(r kmsg.Response) *kmsg.ProduceResponseTopicPartition {
	return &r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

// end decides the transaction, and asks until it knows how.
func (x *TxnClient) end(t *TransactionRun, commit bool) {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 4, x.ID.Name, int64(x.ProducerID), x.Epoch, commit
	if x.ID.Bumps {
		req.Version = 5
	}
	t.Asked = t.Asked || commit
	for !x.Stopped {
		resp, code := x.ask(req, func(r kmsg.Response) int16 { return r.(*kmsg.EndTxnResponse).ErrorCode }, func(m *Machine, r kmsg.Response) {
			if r.(*kmsg.EndTxnResponse).ErrorCode == 0 {
				x.World.ear.Decided(m, t, commit)
			}
		})
		switch {
		case code == wire.None && commit && x.losesResponse():
		case commit && x.World.route != nil && IsAbortable(code):
			x.end(t, false)
			x.renew = x.renew || !x.ID.Bumps
			return
		case code == wire.None:
			x.ended(resp.(*kmsg.EndTxnResponse), commit)
			return
		case code == wire.ErrInvalidTxnState && !commit: // nothing of it ever came to the coordinator
			x.renew = true
			return
		case !isRepeatable(code):
			x.Stop("EndTxn: " + code.Error())
			return
		case x.dice().Chance(x.World.Cluster.mutation.diesAtEnd):
			x.Stop("it dies before it knows the end of its transaction")
			return
		}
		x.pause(20*time.Millisecond, 300*time.Millisecond)
	}
}

func (x *TxnClient) ended(r *kmsg.EndTxnResponse, commit bool) {
	if x.ID.Bumps {
		x.goOn(r.ProducerID, r.ProducerEpoch)
	}
	if commit {
		x.committed = x.World.k.Now
	}
}

// heal has everybody who sleeps go on.
func (w *TxnWorld) heal() {
	for _, id := range w.ids {
		if id.Current != nil && id.Current.Stopped && !w.Cluster.mutation.noSuccessors {
			w.Start(id)
		}
	}
}

// txnsUnfinished says what transactions lack after the faults.
func (c *Cluster) txnsUnfinished(image *meta.Image) string {
	if c.txns == nil {
		return ""
	}
	parts := 0
	for p := range image.PartitionsOf(c.txns.Topic) {
		parts++
		if why := c.Behind(p); why != "" {
			return fmt.Sprintf("transactions, partition %d: %s", p.ID.Number, why)
		}
	}
	if parts != TxnPartitions {
		return fmt.Sprintf("%d partitions of transactions", parts)
	}
	if why := c.txns.judge.openEnds(image); why != "" {
		return why
	}
	if i := slices.IndexFunc(c.txns.ids, func(id *TxnID) bool { return id.Current == nil || !id.Current.IsDone() }); i >= 0 && !c.mutation.noSuccessors {
		return c.txns.judge.endsInTime(c.txns.ids[i].Name + " has committed nothing since the faults ended")
	}
	for _, r := range c.txns.readers {
		if why := r.behind(); why != "" {
			return why
		}
	}
	for _, r := range c.txns.groups {
		if why := r.behind(); why != "" {
			return why
		}
	}
	return ""
}
