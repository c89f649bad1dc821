package kafkareturn

import (
	"errors"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// A switchover loses nothing, so its return needs no review. Each node removes the entries of that return by itself.

// afterSwitchover is stored among the findings of such a return, because the mirror's record forgets the switchover.
var afterSwitchover = note.Detail.Of("after-switchover")

// isOfRoundTrip reports whether a finished return after a switchover has made an entry that no operator needs to see.
func isOfRoundTrip(image *meta.Image, ret *meta.Return, e vault.Entry) bool {
	t := ret.Topic(e.Topic)
	isMarked := func(f meta.ReturnFinding) bool { return f.Code == afterSwitchover.Code }
	if t == nil || e.State == vault.StateOwed || !slices.ContainsFunc(ret.Findings, isMarked) || !wasSavedFor(image, ret, e) {
		return false
	}
	isPurged := txnhistory.IsRepartition(t.Name) // Kafka Streams deletes what it has processed
	switch e.Cause {
	case vault.CauseSourceOnly:
		return isPurged && int(e.Partition) < len(t.Partitions) && !t.Partitions[e.Partition].ObsoleteTail.IsZero()
	case log.CauseTimeline, vault.CauseReturned:
		isProvable := !t.MayExpire && (e.AtKafka == nil || !e.AtKafka.Lost && !e.AtKafka.MayExpire)
		return isProvable && (isPurged || e.State != vault.StateProtected)
	}
	return false
}

// cleanUpRoundTrips removes those entries once the mirror has their partitions' returned records again. unconfirmed must
// be up to date. It reports whether some entries still wait for that.
func (svc *Service) cleanUpRoundTrips(image *meta.Image, unconfirmed []claim) (waits bool, err error) {
	isUnconfirmed := map[types.TopicPartition]bool{}
	for _, c := range unconfirmed {
		isUnconfirmed[c.TopicPartition] = true
	}
	entries, err := svc.env.Vault.List()
	for mirror := range image.Mirrors() {
		ret := mirror.Record.Return
		for _, e := range entries {
			if !isOfRoundTrip(image, ret, e) {
				continue
			}
			_, follower := mirrorOf(image, claim{TopicPartition: partitionOf(e), KafkaID: ret.Topic(e.Topic).KafkaID})
			// A new entry is saved or verified until it has been compared with the mirrored log.
			isCompared := e.State == vault.StateReplayed || e.Cause == vault.CauseSourceOnly ||
				e.State == vault.StateProtected && e.AtKafka != nil
			if follower == nil || !isCompared || isUnconfirmed[partitionOf(e)] {
				waits = waits || mirror.Record.Want != meta.WantStopped
				continue
			}
			err = errors.Join(err, svc.env.VaultWriter.Purge(e.ID))
		}
	}
	return waits || err != nil || len(unconfirmed) > 0, err
}
