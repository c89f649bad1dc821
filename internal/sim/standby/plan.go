package standby

import (
	"tidemark/internal/sim/kafkamodel"
	"tidemark/internal/sim/kernel"
)

// worldActions are the mirror's. They are filled by init because the actions themselves plan nothing.
var worldActions kernel.ActionKinds[*world]

func init() {
	worldActions = kernel.ActionKinds[*world]{
		{Name: "produce", Rate: 60, Do: atSource((*kafkamodel.Source).Produce)},
		{Name: "elect", Rate: 6, Do: atSource((*kafkamodel.Source).ElectCleanly)},
		{Name: "elect-unclean", Rate: 5, Do: atSource((*kafkamodel.Source).ElectUncleanly)},
		{Name: "source-down", Rate: 2, Do: atSource((*kafkamodel.Source).StopBroker)},
		{Name: "source-loses-tail", Rate: 1, Do: atSource((*kafkamodel.Source).LoseTail)},
		{Name: "retain", Rate: 3, Do: atSource((*kafkamodel.Source).ApplyRetention)},
		{Name: "compact", Rate: 4, Do: atSource((*kafkamodel.Source).Compact)},
		{Name: "recreate", Rate: 0.1, Do: atSource((*kafkamodel.Source).RecreateTopic)},
		{Name: "rewrite", Rate: 0.1, Do: atSource((*kafkamodel.Source).Rewrite)},
		{Name: "cut-link", Rate: 2, Do: (*world).cutLink},
		{Name: "crash", Rate: 2, Do: (*world).crashNow},
		{Name: "crash-in-write", Rate: 4, Do: (*world).crashInWrite},
		{Name: "restart-cleanly", Rate: 0.7, Do: (*world).restartCleanly},
		{Name: "disk-full", Rate: 0.7, Do: (*world).diskFull},
		{Name: "disk-error", Rate: 1, Do: (*world).diskError},
		{Name: "store-down", Rate: 1, Do: (*world).storeDown},
		{Name: "hold-watch", Rate: 2, Do: (*world).holdWatch},
		{Name: "expire-lease", Rate: 1, Do: (*world).expireLease},
		{Name: "clock-jump", Rate: 1, Do: (*world).clockJump},
		{Name: "pause", Rate: 0.7, Do: (*world).pauseMirror},
		{Name: "failover", Rate: 0.4, Do: (*world).failover},
		{Name: "write-here", Rate: 12, Do: (*world).writeHere},
		{Name: "purge-vault", Rate: 1, Do: (*world).purgeVault},
		{Name: "contradict", Rate: 0, Do: atSource((*kafkamodel.Source).Contradict)}, // of a profile of its own
	}
}

func (w *world) Act(kind string, d kernel.Dice) string { return worldActions.Act(w, kind, d) }

// atSource adapts an action of the Kafka model.
func atSource(f func(*kafkamodel.Source, kernel.Dice) string) func(*world, kernel.Dice) string {
	return func(w *world, d kernel.Dice) string { return f(w.src, d) }
}
