package host

import (
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// ReplicasMost is how many replicas a mirrored topic gets at the most where no number is set.
const ReplicasMost = 3

// Replicas gives how many replicas a mirrored topic gets that is made now.
func Replicas(image *meta.Image, settings *config.Mirror) int {
	if settings.ReplicationFactor > 0 {
		return int(settings.ReplicationFactor)
	}
	return control.ReplicasFor(image, ReplicasMost)
}

// Replication reports the replica counts of a mirror's topics.
func (env *Env) Replication(rec *meta.MirrorRecord) status.Replication {
	image := env.Node.Image()
	settings, err := mirrorconfig.SettingsOf(env.Config.Mirror, rec.Settings)
	if err != nil {
		settings = &env.Config.Mirror
	}
	r := status.Replication{Setting: settings.ReplicationFactor, New: Replicas(image, settings)}
	for p := range image.Partitions() {
		if p.Record != nil && p.Record.Mirror != nil && p.Record.Mirror.Name == rec.Name && len(p.Record.Target()) < r.New {
			r.Fewer++
		}
	}
	return r
}
