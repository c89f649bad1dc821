package situation

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// waysBack returns the return with a guest, what is left of a truncation and its return, the return without either, and then
// the conversion.
func (f Facts) waysBack() []status.WayBack {
	brokers := f.Truncation.Brokers
	done := 0
	for _, b := range brokers {
		if b.Finished {
			done++
		}
	}
	known := max(f.Truncation.KnownBrokers, len(brokers))
	awaitsTransactions := slices.ContainsFunc(brokers, func(b meta.TruncatedBroker) bool {
		return slices.ContainsFunc(b.AllLeft(), func(r meta.LeftReplica) bool {
			return r.Obstacle == status.ObstacleOpenTransaction
		})
	})
	var steps []status.WayBackStep
	if len(brokers) == 0 || awaitsTransactions {
		steps = append(steps, status.WayBackStep{
			Text: "If applications use transactions, start Kafka without clients and with log.cleaner.enable=false. " +
				"This command says when the wait is over, and may exit 1. Do not run the plan that it prints. " +
				"Then stop all brokers, and remove that setting.",
			Command: f.adminCommand("return", "--dry-run", "--wait", "15m"),
		})
	}
	if len(steps) > 0 || done < known {
		steps = append(steps, status.WayBackStep{
			Text: "On each stopped broker, move the unmirrored records to the vault" +
				when(done > 0 && !awaitsTransactions, " (%d of %d are done)", done, known) + ".",
			Command: fmt.Sprintf("tidemark kafka truncate %s --log-dirs DIR %s", f.Status.Mirror, f.apiOptions()),
		})
	}
	preview := f.adminCommand("return", "--dry-run", "--wait", "15m") // Kafka has only just been started
	ways := []status.WayBack{{
		Summary: "If Kafka's disks are intact, truncate it, so that a return copies only the new records.",
		Steps: append(steps, status.WayBackStep{
			Text: "Start Kafka, preview the return, and run the commands that it prints.", Command: preview,
		}),
	}}
	if len(steps) > 0 {
		ways = append(ways, status.WayBack{
			Summary: "Return without a truncation, which may copy whole topics.",
			Steps:   []status.WayBackStep{{Text: "With Kafka running and no clients on it, preview the return.", Command: preview}},
		})
	}
	switch {
	case len(brokers) > 0:
		ways[0].Recommended = true
	case f.mirroredBytes() < smallMirror: // its preview recommends a guest where that helps
		ways[1].Recommended = true
		ways = slices.Insert(ways, 0, f.wayWithGuest(false))
	default:
		ways = slices.Insert(ways, 0, f.wayWithGuest(true))
	}
	return append(ways, status.WayBack{
		Summary: "This cluster can become Apache Kafka itself.",
		Steps: []status.WayBackStep{{
			Text: "Preview the conversion.", Command: "tidemark kafka convert --kafka-version 4.4 --dry-run",
		}},
	})
}

// wayWithGuest names its condition, because a Kafka that is down does not show whether it can have a guest.
func (f Facts) wayWithGuest(isRecommended bool) status.WayBack {
	return status.WayBack{
		Summary:     "If you run Kafka 3.9 or later yourself, with KRaft, let it follow this cluster, which copies only the new records.",
		Recommended: isRecommended,
		Steps: []status.WayBackStep{{
			Text: "Start Kafka without clients, and preview the return on one of its brokers.",
			Command: f.adminCommand("return", "--broker-config", "/etc/kafka/server.properties", "--dry-run", "--wait", "15m") +
				" " + f.apiOptions(),
		}},
	}
}

// smallMirror is the size up to which a return is quicker than a truncation even if it copies every topic in full.
const smallMirror = 1 << 30

func (f Facts) mirroredBytes() (bytes int64) {
	for _, p := range f.Status.Partitions {
		bytes += p.Bytes
	}
	return bytes
}

// apiOptions are those with which a command reaches this cluster from another machine.
func (f Facts) apiOptions() string {
	api := "--api URL"
	if f.APIUsesTLS {
		api = "--api https://HOST:PORT --ca-file FILE"
	}
	return api + when(f.APINeedsToken, " --token-file FILE")
}

// isTruncated reports whether every known replica at Kafka has been truncated.
func (f Facts) isTruncated() bool {
	t := f.Truncation
	keepsTail := func(b meta.TruncatedBroker) bool { return !b.Finished || b.LeftCount > 0 }
	return t != nil && len(t.Brokers) >= max(t.KnownBrokers, 1) && t.UnseenReplicas == 0 &&
		!slices.ContainsFunc(t.Brokers, keepsTail)
}
