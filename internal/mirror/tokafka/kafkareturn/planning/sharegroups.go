package planning

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/findings"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// A share group's start offsets move like committed offsets, and their metadata marks them.
// Kafka reads and writes them with other requests.

const noteShareGroups = "Only the start offsets of share groups move. Records that they have finished above those are delivered again, and delivery counts start over"

const noteUnstarted = "Kafka reports no start offset of these share groups in some partitions of the deleted topics. If they have read there, " +
	"its share coordinator is failing, and they would lose their positions. Check with kafka-share-groups.sh --describe"

// checkGroupTypes blocks if Kafka cannot take the groups' offsets. All lists are sorted.
func (p *planner) checkGroupTypes(ctx context.Context, groups, shares, atKafka, sharesAtKafka []string) (served bool, err error) {
	for _, name := range groups {
		switch {
		case !planrecord.Has(shares, name) && planrecord.Has(sharesAtKafka, name):
			p.blockers.As(note.Blocker.Of("group-type")).About("Kafka has share groups of these names, which cannot take a "+
				"consumer group's offsets. Delete them there with kafka-share-groups.sh, or leave the groups out", name)
		case planrecord.Has(shares, name) && planrecord.Has(atKafka, name) && !planrecord.Has(sharesAtKafka, name):
			p.blockers.As(note.Blocker.Of("group-type")).About("Kafka has consumer groups of these names, which cannot "+
				"take a share group's offsets. Delete them there with kafka-consumer-groups.sh, or leave the groups out", name)
		}
	}
	if len(shares) == 0 {
		return false, nil
	}
	served, err = p.kafka.ServesShareGroups(ctx, shares[0])
	if err != nil {
		return false, err
	}
	if served {
		p.notes.As(note.Warning.Of("share-groups")).About(noteShareGroups, shares...)
	} else {
		p.blockers.As(note.Blocker.Of("no-share-groups")).
			About("Kafka does not serve share groups. Use Kafka 4.2 or later with the feature share.version, "+
				"or leave these groups out with `tidemark mirror alter "+p.rec.Name+" --groups RE`", shares...)
	}
	return served, nil
}

// planGroupSettings gives groups their configs at Kafka. It blocks if that fails for one of the sorted list required.
func (p *planner) planGroupSettings(ctx context.Context, wanted tasks.ShareConfigs, required []string) error {
	changes, rejected, err := kafkaaccess.PlanGroupSettings(ctx, p.kafka, wanted, nil)
	p.ret.GroupSettings = changes
	for _, name := range slices.Sorted(maps.Keys(rejected)) {
		switch {
		case !planrecord.Has(required, name):
			p.notes.As(note.Warning.Of("share-settings")).About(findings.NoteSettingsStay, name)
		case source.CodeOf(rejected[name]) == source.CodeGroupAuthorizationFailed:
			p.blockers.As(p.denied(acl.AlterConfigs)).About(p.lacks(acl.AlterConfigs,
				"share groups, to compare and set their settings"), name)
			p.needed.add(onGroup(name), acl.AlterConfigs)
		default:
			p.blockers.As(note.Blocker.Of("share-settings")).Add(findings.RejectedSettings(rejected[name]) + ".")
		}
	}
	return err
}
