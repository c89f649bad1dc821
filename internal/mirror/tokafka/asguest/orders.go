package asguest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

func needsGuest(ret *meta.Return) bool {
	return ret.Guest && (ret.Phase.IsBeforeCutover() || ret.Phase == meta.ReturnDraining || ret.Phase == meta.ReturnRestoring)
}

// ordersOf returns the orders of a mirror's return. offered has Kafka's ids of the topics that the guest may take, and local
// returns a partition's record here, or nil.
func ordersOf(
	rec *meta.MirrorRecord, offered map[string]types.TopicID, local func(*meta.ReturnTopic, int32) *meta.PartitionRecord,
) takeover.Orders {
	ret := rec.Return
	orders := takeover.Orders{Return: ret.ID, ClusterID: ret.ClusterID, Rehearse: !ret.Prepared}
	for i := range ret.Topics {
		t := &ret.Topics[i]
		own := takeover.TopicOrders{Name: t.Name, ID: t.ID, KafkaID: t.KafkaID}
		own.IsForeign = ret.ClusterID != rec.SourceClusterID || t.Recreates() || t.Recopy
		kafkaID, isOffered := offered[t.Name]
		if isOffered {
			own.KafkaID = kafkaID
		}
		for n, p := range t.Partitions {
			if p.ProvedIn <= 0 && !isOffered { // only a topic's newest partitions can be unproved
				break
			}
			order := orderOf(ret, t, p)
			here := local(t, int32(n))
			order.Epoch, order.Follows = neededEpoch(here, ret), ret.IsFollower
			if ret.IsFollower && here.LastPromotion() != nil && !here.IsMirror() {
				promotion, _ := here.Timelines.Last()
				order.Promoted = replica.EpochEnd{Epoch: promotion.FirstEpoch, End: promotion.FirstOffset}
			}
			own.Partitions = append(own.Partitions, order)
		}
		orders.Topics = append(orders.Topics, own)
	}
	return orders
}

func orderOf(ret *meta.Return, t *meta.ReturnTopic, p meta.ReturnPartition) takeover.Order {
	order := takeover.Order{Goal: takeover.Take, Cut: p.Begin, End: p.End, Start: p.Trim, OldStart: p.KafkaStart}
	if t.Recreates() {
		order.End = 0
	}
	// The later phases follow a report that has waited for Kafka's checkpoint.
	order.LowersStart = order.Lowers(p.KafkaStart) && (ret.Phase == meta.ReturnPreparing || ret.Phase == meta.ReturnCopying)
	if p.ProvedIn > 0 {
		order.Goal, order.Proof = takeover.Feed, takeover.Proof{Replicas: p.Assignment, BrokerEpochs: p.ProvedBy, Epoch: p.ProvedIn}
	}
	if ret.Phase == meta.ReturnRestoring {
		order.Goal, order.Final = takeover.HandBack, p.Verified
	}
	return order
}

// neededEpoch is above every leader epoch in which clients could write here. The fence therefore does not raise it, and
// the pause needs no election.
func neededEpoch(rec *meta.PartitionRecord, ret *meta.Return) types.LeaderEpoch {
	switch {
	case rec == nil:
		return 1
	case tasks.IsFenced(rec, ret):
		return rec.LeaderEpoch
	}
	return rec.LeaderEpoch + 1
}

// versioned gives orders their version, and leaves out the topics if the guest has them.
func versioned(orders takeover.Orders, r takeover.Report) takeover.Orders {
	encoded, _ := json.Marshal(orders) // they are plain data
	digest := sha256.Sum256(encoded)
	orders.Version = hex.EncodeToString(digest[:12])
	if orders.Version == r.Version {
		orders.Topics = nil
	}
	return orders
}
