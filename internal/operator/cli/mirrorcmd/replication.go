package mirrorcmd

import (
	"fmt"

	"tidemark/internal/mirror/status"
)

// replicationText says how many replicas a mirror's new topics get, by what, and which have fewer.
func replicationText(r status.Replication) string {
	by := "set by mirror.replication.factor"
	if r.Setting == 0 {
		by = "one on each live broker, at most three, as mirror.replication.factor is not set"
	}
	text := fmt.Sprintf("replicas of new topics %d: %s", r.New, by)
	if r.Fewer > 0 {
		text += fmt.Sprintf("\n%d partitions have fewer: existing topics keep their replicas; add more with tidemark cluster rebalance", r.Fewer)
	}
	return text
}
