package recovery

import (
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/ledger"
)

// A switchover loses nothing, so its return needs no review. Each node removes the entries of that return by itself.

// CleanUpRoundTrips removes the entries of a return after a switchover, once the mirror has copied their partitions' returned
// records again. isUnconfirmed has the partitions with entries that await that, and must be up to date. It reports whether
// some entries still wait for the mirror.
func (svc *Service) CleanUpRoundTrips(image *meta.Image, isUnconfirmed map[types.TopicPartition]bool) (waits bool, err error) {
	entries, err := svc.env.Vault.List()
	for mirror := range image.Mirrors() {
		ret := mirror.Record.Return
		for _, e := range entries {
			f := ledger.FactsOf(image, &e)
			f.Return = ret
			d := fate.Decide(f)
			if !d.IsOfRoundTrip {
				continue
			}
			_, follower := localstate.MirrorOf(image, partitionOf(e), ret.Topic(e.Topic).KafkaID)
			if follower == nil || d.Cleanup == fate.NotYet || isUnconfirmed[partitionOf(e)] {
				waits = waits || mirror.Record.Want != meta.WantStopped
				continue
			}
			err = errors.Join(err, svc.env.VaultWriter.Purge(e.ID))
		}
	}
	return waits || err != nil || len(isUnconfirmed) > 0, err
}
