package guest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/mutation"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

const mirroredEpoch, promotedEpoch, guestEpoch = 3, 20, 21

// batches is a log whose batches have ten offsets each.
type batches [][]byte

func (l batches) end() types.Offset { return types.Offset(10 * len(l)) }

func (l batches) lastEpoch() types.LeaderEpoch {
	if len(l) == 0 {
		return types.NoLeaderEpoch
	}
	h, _ := batch.ParseHeader(l[len(l)-1])
	return h.PartitionLeaderEpoch
}

// following is a guest's real feed between models of the standby and of three replicas, which act in any order.
type following struct {
	t        *testing.T
	guest    *Guest
	standby  batches
	replicas [3]batches
	// promoted is what the standby has done, and reaches the guest with its next orders.
	promoted replica.EpochEnd
	rules    mutation.Takeover
}

var followed = types.TopicPartition{Topic: "t"}

func newFollowing(t *testing.T, rules mutation.Takeover) *following {
	f := &following{t: t, guest: &Guest{table: newTable()}, rules: rules}
	f.guest.table.segmentBytes["t"] = 1 << 20
	f.giveOrders()
	return f
}

// giveOrders also restarts a guest that has forgotten its partition.
func (f *following) giveOrders() {
	own := []types.BrokerID{0, 1, 2}
	order := takeover.Order{Goal: takeover.Feed, Follows: true, Promoted: f.promoted, Proof: takeover.Proof{Replicas: own, Epoch: 1}}
	f.guest.table.takeTopic(&takeover.TopicOrders{Name: "t", Partitions: []takeover.Order{order}})
	p := f.guest.table.partitions[followed]
	p.Rules = f.rules
	p.Observe(takeover.State{Leader: takeover.Guest, Epoch: guestEpoch, Replicas: append([]types.BrokerID{takeover.Guest}, own...)})
}

func (f *following) write() {
	f.standby = append(f.standby, batchAt(f.t, f.standby.end(), max(f.promoted.Epoch, mirroredEpoch), 100))
}

func (f *following) promote(keep int) {
	f.standby = slices.Clone(f.standby[:keep])
	f.promoted = replica.EpochEnd{Epoch: promotedEpoch, End: f.standby.end()}
}

// read is the guest's fetch from the standby.
func (f *following) read(most int) {
	feed := &f.guest.table.partitions[followed].feed
	feed.place()
	w := feed.window
	if w == nil {
		return
	}
	at := w.log.LogEnd
	got := source.FetchedPartition{TopicPartition: followed, HighWatermark: f.standby.end()}
	got.Asked.Offset, got.Asked.LastEpoch = at, w.lastEpoch
	if at > f.standby.end() || f.standby[:at/10].lastEpoch() != w.lastEpoch {
		got.Diverging = &source.EpochEnd{}
	} else {
		got.Records = slices.Concat(f.standby[at/10 : min(int(at/10)+most, len(f.standby))]...)
	}
	(&reader{guest: f.guest}).take(&source.FetchAnswer{Partitions: []source.FetchedPartition{got}})
}

// fetch is a replica's.
func (f *following) fetch(broker int, limit int32) {
	own := &f.replicas[broker]
	asked := kmsg.FetchRequestTopicPartition{
		FetchOffset: int64(own.end()), LastFetchedEpoch: int32(own.lastEpoch()), CurrentLeaderEpoch: guestEpoch, PartitionMaxBytes: limit,
	}
	part, from := wire.FetchPartition{DivergingEpoch: types.NoLeaderEpoch}, takeover.Fetch{Broker: types.BrokerID(broker), Connection: 1}
	(&handler{guest: f.guest}).respond(f.guest.table.partitions[followed], from, &asked, 1<<20, time.Time{}, &part)
	if part.DivergingEpoch >= 0 {
		*own = slices.Clone((*own)[:part.DivergingEnd/10])
	}
	for _, piece := range part.Records {
		for it := batch.Iterate(piece.Mem); it.Next(); {
			*own = append(*own, bytes.Clone(it.Raw))
		}
	}
}

// run returns the first violation of R40.
func (f *following) run(dice *rand.Rand) error {
	promoteAt := dice.IntN(120)
	for step := range 150 {
		switch roll := dice.IntN(20); {
		case step == promoteAt:
			f.promote(dice.IntN(len(f.standby) + 1))
		case roll < 4:
			f.write()
		case roll < 9:
			f.read(1 + dice.IntN(4))
		case roll < 18:
			f.fetch(max(0, dice.IntN(6)-3), dice.Int32N(600)) // the first replica is the quickest
		case roll == 18:
			f.giveOrders()
		case dice.IntN(3) == 0:
			clear(f.guest.table.partitions)
			f.giveOrders()
		}
		for broker, own := range f.replicas {
			isPrefix := len(own) <= len(f.standby) && slices.EqualFunc(own, f.standby[:len(own)], bytes.Equal)
			if own.lastEpoch() == promotedEpoch && !isPrefix {
				return fmt.Errorf("broker %d has the promoted log's records after truncated ones", broker)
			}
		}
	}
	return f.settle()
}

func (f *following) settle() error {
	f.giveOrders()
	for range 10 {
		for broker := range f.replicas {
			f.fetch(broker, 1<<20)
		}
		f.read(len(f.standby))
	}
	var report takeover.TopicReport
	report.Obstacles = map[int32]takeover.Obstacle{}
	f.guest.table.partitions[followed].addTo(&report, 0)
	for broker, own := range f.replicas {
		if !slices.EqualFunc(own, f.standby, bytes.Equal) || report.Copied[0] != f.standby.end() {
			return fmt.Errorf("broker %d ends at %d, the report at %d and the standby at %d",
				broker, own.end(), report.Copied[0], f.standby.end())
		}
	}
	return nil
}

func TestAFollowersReplicasTruncateWithThePromotion(t *testing.T) {
	for rules, isRight := range map[mutation.Takeover]bool{{}: true, {IgnoresPromotion: true}: false} {
		var violation error
		seed := uint64(0)
		for ; seed < 1000 && violation == nil; seed++ {
			violation = newFollowing(t, rules).run(rand.New(rand.NewPCG(seed, 0)))
		}
		if isRight != (violation == nil) {
			t.Errorf("%+v, seed %d: the violation is %v", rules, seed-1, violation)
		}
	}
}
