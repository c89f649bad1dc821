package mirrors

import (
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

// adoptions is the profile in which producers keep running through promotions (R33, R34).
func adoptions(o *Options) {
	o.Sites, o.Kafka, o.Unclean, o.Compacted, o.PowerLoss, o.Loyal, o.VaultBytes = 2, false, false, false, o.PowerLoss/8, max(o.Loyal, 0.8), -1
	o.Brokers, o.Replicas, o.MinISR, o.Partitions = max(o.Brokers, 2), 2, 2, 3
	o.TxnIDs, o.TxnTimeout, o.TxnThinks, o.Adoption = 3, 6*time.Second, 500*time.Millisecond, true
	o.Rates = map[string]float64{"write": 10, "mirror": 12, "failback": 10, "switchover": 5, "failover": 2, "failover-consistent": 3, "txn-dies": 2, "txn-replaced": 8,
		"resume": 1, "cut-wan": 3, "cut-link": 1, "crash": 0.5, "crash-leader": 1, "restart-cleanly": 0.5, "hold-watch": 1, "elect-preferred": 2}
}

func adoptionMutations() []*kernel.Mutation {
	of := func(name, rule, finds string, m *mutation) *kernel.Mutation {
		return &kernel.Mutation{Name: "mirrors-" + name, Rule: rule, Finds: []string{finds}, Profile: "mirrors-adopt", Change: m}
	}
	return []*kernel.Mutation{
		of("adoption-aborts", "R33: a retried commit is told to abort whatever the markers say", "AdoptedOutcome",
			&mutation{txns: transactions.Rules{Table: transaction.Rules{AdoptionAborts: true}}}),
		of("adopts-any-instance", "R33: an older instance of a transactional id is adopted", "ProducerFenced",
			&mutation{txns: transactions.Rules{Table: transaction.Rules{AdoptsAnyInstance: true}}}),
		of("gaps-at-once", "R34: a batch that overtook a rejected one is accepted as a gap", "GapIsLoss", &mutation{gapsAtOnce: true}),
	}
}

var knownAdoptionProbes = []string{
	"action: txn-replaced", "adoption: a commit succeeds", "adoption: a commit is told to abort", "adoption: a commit is in doubt",
	"adoption: an instance is fenced", "adoption: a new producer id", "adoption: a batch is asked for again",
}

// adoption routes running producers to the cluster that was promoted last, and checks what that
// cluster tells those that came from another one.
type adoption struct {
	w       *world
	primary *site
	// generations has each cluster's latest promoted mirror generation.
	generations map[*cluster.Cluster]string
	// issuers has the cluster that gave out each producer id.
	issuers map[types.ProducerID]*cluster.Cluster
	// adopted has the highest epoch of a foreign producer id that has been given a new id.
	adopted map[adoptedKey]int16
	// initialized is the latest response to an InitProducerId of each id.
	initialized map[*cluster.TxnID]cluster.ProducerEpoch
	// promotions counts each cluster's promoted partitions, now and when a transaction began.
	promotions        map[*cluster.Cluster]int
	promotionsAtBegin map[*cluster.TransactionRun]map[*cluster.Cluster]int
}

type adoptedKey struct {
	generation string
	producer   types.ProducerID
}

func (w *world) beginAdoption() {
	if !w.o.Adoption {
		return
	}
	w.adoption = &adoption{w: w, generations: map[*cluster.Cluster]string{}, issuers: map[types.ProducerID]*cluster.Cluster{}, adopted: map[adoptedKey]int16{},
		initialized: map[*cluster.TxnID]cluster.ProducerEpoch{}, promotions: map[*cluster.Cluster]int{}, promotionsAtBegin: map[*cluster.TransactionRun]map[*cluster.Cluster]int{}}
	cluster.RouteTxns(w.crossings.worlds, w.adoption)
	for n := range w.o.Partitions {
		w.startPipeline(int32(n))
	}
}

func (a *adoption) promoted(c *site, generation string) {
	if a != nil {
		a.primary, a.generations[c.Cluster] = c, generation
		a.promotions[c.Cluster]++
		a.watchSplits(c, generation)
	}
}

func (a *adoption) begins(t *cluster.TransactionRun) {
	if a != nil && t.ID.TwoPhase {
		a.promotionsAtBegin[t] = maps.Clone(a.promotions)
	}
}

// Primary implements cluster.TxnRoute.
func (a *adoption) Primary() *cluster.TxnWorld {
	if a.primary == nil {
		return nil
	}
	return a.w.crossings.worlds[a.primary.Number]
}

// txnReplaced starts another instance of a transactional id while the present one is suspended.
func (w *world) txnReplaced(d kernel.Dice) string {
	if w.adoption == nil {
		return ""
	}
	id := w.crossings.ids[d.IntN(len(w.crossings.ids))]
	old, sleep := id.Current, d.Between(2*time.Second, 15*time.Second)
	if old == nil || old.Stopped {
		return ""
	}
	old.Sleep(sleep)
	old.World.Start(id)
	return old.Who()
}

// acknowledged requires that a producer id writes only in the cluster that gave it out.
func (a *adoption) acknowledged(m *cluster.Machine, t *cluster.TransactionRun) {
	if a != nil && a.issuers[t.In.ID] != m.Cluster {
		a.w.check.fail("TxnWhole", "%s accepts a batch of %v under producer id %d of another cluster", m.Name, t, t.In.ID)
	}
}

// Responded implements cluster.TxnRoute.
func (a *adoption) Responded(
	m *cluster.Machine, x *cluster.TxnClient, run *cluster.TransactionRun, req kmsg.Request, resp kmsg.Response,
) {
	switch in := req.(type) {
	case *kmsg.InitProducerIDRequest:
		out := resp.(*kmsg.InitProducerIDResponse)
		a.initialized[x.ID] = cluster.ProducerEpoch{ID: types.ProducerID(out.ProducerID), Epoch: out.ProducerEpoch}
		a.issued(m, cluster.ProducerEpoch{ID: types.ProducerID(in.ProducerID), Epoch: in.ProducerEpoch}, out.ProducerID, wire.ErrCode(out.ErrorCode))
	case *kmsg.EndTxnRequest:
		out, from := resp.(*kmsg.EndTxnResponse), cluster.ProducerEpoch{ID: types.ProducerID(in.ProducerID), Epoch: in.ProducerEpoch}
		if in.Version >= 5 {
			a.issued(m, from, out.ProducerID, wire.ErrCode(out.ErrorCode))
		}
		// A late response is not judged once the client has another epoch.
		if !in.Commit || x.Run.In != from {
			return
		}
		a.survives(m, run, wire.ErrCode(out.ErrorCode))
		if a.issuers[from.ID] != m.Cluster {
			a.commitAnswered(m, run, wire.ErrCode(out.ErrorCode))
		}
	}
}

// issued is ProducerFenced: once an instance has been adopted, no older one is.
func (a *adoption) issued(m *cluster.Machine, from cluster.ProducerEpoch, id int64, code wire.ErrCode) {
	foreign := from.ID != types.NoProducer && a.issuers[from.ID] != m.Cluster
	if foreign && code == wire.ErrProducerFenced {
		a.w.k.Probe("adoption: an instance is fenced")
	}
	if code != wire.None {
		return
	}
	if a.issuers[types.ProducerID(id)] == nil {
		a.issuers[types.ProducerID(id)] = m.Cluster
	}
	if !foreign {
		return
	}
	a.w.k.Probe("adoption: a new producer id")
	key := adoptedKey{a.generations[m.Cluster], from.ID}
	if newest, known := a.adopted[key]; known && from.Epoch < newest {
		a.w.check.fail("ProducerFenced", "%s adopts epoch %d of producer %d after its epoch %d", m.Name, from.Epoch, from.ID, newest)
	}
	a.adopted[key] = from.Epoch
}

// commitAnswered is AdoptedOutcome: a commit that succeeds is committed in every partition of the
// answering cluster, and one that is to be repeated in none. A two-phase commit may lack partitions if an event says so.
func (a *adoption) commitAnswered(m *cluster.Machine, t *cluster.TransactionRun, code wire.ErrCode) {
	c := a.w.siteOf(m.Cluster)
	fates := map[int]map[int32]cluster.Fate{}
	for n := range int32(a.w.o.Partitions) {
		id := meta.PartitionID{Topic: c.TopicID(), Number: n}
		rec := c.record(id)
		v, led := a.w.leaderView(c, id)
		if rec == nil || !rec.Writable || !led || !c.judge.addFates(id, v.LogEnd, fates) {
			return
		}
	}
	of := fates[t.Number]
	for _, p := range cluster.SortedKeys(t.Acked) {
		_, mirrored := of[p]
		if code == wire.None && !mirrored && a.reportedPartial(m, t) {
			continue
		}
		if code == wire.None && of[p] != cluster.Committed || cluster.IsAbortable(code) && of[p] == cluster.Committed {
			a.w.check.fail("AdoptedOutcome", "%s responds to the commit of %v with %v; its partitions %v have %v", m.Name, t, code, cluster.SortedKeys(t.Acked), of)
			return
		}
	}
	switch {
	case code == wire.None:
		a.w.k.Probe("adoption: a commit succeeds")
	case cluster.IsAbortable(code):
		a.w.k.Probe("adoption: a commit is told to abort")
	case code == wire.ErrInvalidTxnState:
		a.w.k.Probe("adoption: a commit is in doubt")
	}
}
