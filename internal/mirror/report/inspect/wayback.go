package inspect

import (
	"context"
	"slices"
	"strings"

	"tidemark/internal/core/standby/returnplan/returnspeed"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// wayBack reports what a user who only reads can know about a return to the source.
func wayBack(ctx context.Context, c Client, md *source.Metadata, inForce map[string]string) ([]verdict.Note, error) {
	n := verdict.Note{Area: verdict.WayBack, Level: verdict.Pass}
	if md.Tidemark {
		n.Detail = "the source is Tidemark, which can fail back"
		return []verdict.Note{n}, nil
	}
	missing, err := c.MissingCapabilities(ctx, source.WritesRecords, source.WritesTransactions, source.DeletesRecords,
		source.CreatesTopics, source.DeletesTopics, source.ChangesSettings, source.CommitsOffsets)
	switch {
	case len(missing) > 0:
		n.Level, n.ID, n.Fix = verdict.Warn, "return-versions",
			"upgrade the source to Kafka 3.0 or later, or plan to return to a new cluster"
		n.Detail = "the source lacks the API versions that a return or a restore needs to " + strings.Join(missing, ", ")
	case inForce["delete.topic.enable"] == "false":
		n.Level, n.ID, n.Fix = verdict.Warn, "return-deletions",
			"set delete.topic.enable=true at the source before such an operation"
		n.Detail = "the source does not delete topics, so a return cannot rebuild one and a restore cannot replace one"
		if isKRaft(md) {
			n.Fix = returnspeed.GuestRemedy + n.Fix
		}
	default:
		n.Detail = "the source offers the requests that a return needs. Unproven, because the mirror only reads: " +
			"an administrator's permissions, including Alter on the cluster for leader elections, and topic policies" +
			describeElections(ctx, c, md)
	}
	return []verdict.Note{n}, err
}

func isKRaft(md *source.Metadata) bool {
	return !md.Tidemark && !md.HasZooKeeper && !strings.HasPrefix(md.ClusterID, "redpanda.")
}

// describeElections says what is known to keep a return from raising the source's leader epochs, or returns "".
func describeElections(ctx context.Context, c Client, md *source.Metadata) string {
	const consequence = ". Some running clients would need a restart after a return, because the source "
	if missing, _ := c.MissingCapabilities(ctx, source.ElectsLeaders); len(missing) > 0 {
		return consequence + "does not offer leader elections"
	}
	hasOneReplica := func(p source.Partition) bool { return p.Replicas == 1 }
	isUnreplicated := func(t source.Topic) bool { return !t.Internal && slices.ContainsFunc(t.Partitions, hasOneReplica) }
	if slices.ContainsFunc(md.Topics, isUnreplicated) {
		return consequence + "cannot hold elections for its topics with one replica"
	}
	return ""
}

// guarantees names what does not hold on a source that only speaks Kafka's protocol.
func guarantees(md *source.Metadata) []verdict.Note {
	if !strings.HasPrefix(md.ClusterID, "redpanda.") {
		return nil
	}
	return []verdict.Note{{Area: verdict.ExactlyOnce, Level: verdict.Warn, ID: "redpanda",
		Fix: "accept this finding if no application uses transactions",
		Detail: "the source is Redpanda, which stores transactions differently: a consistent failover does not cover " +
			"consumer offsets, and a topic with transactions may never count as complete"}}
}
