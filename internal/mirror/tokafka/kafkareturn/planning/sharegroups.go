package planning

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// A share group's start offsets move like committed offsets, and their metadata marks them.
// Kafka reads and writes them with other requests.

// checkGroupTypes blocks if Kafka cannot take the groups' offsets. All lists are sorted.
func (p *planner) checkGroupTypes(ctx context.Context, groups, shares, atKafka, sharesAtKafka []string) (served bool, err error) {
	for _, name := range groups {
		switch {
		case !planrecord.Has(shares, name) && planrecord.Has(sharesAtKafka, name):
			p.notes.AddFor(blocker("group-type", "Kafka has share groups of these names, which cannot take a consumer "+
				"group's offsets. Delete them there with kafka-share-groups.sh, or leave the groups out"), name)
		case planrecord.Has(shares, name) && planrecord.Has(atKafka, name) && !planrecord.Has(sharesAtKafka, name):
			p.notes.AddFor(blocker("group-type", "Kafka has consumer groups of these names, which cannot take a share "+
				"group's offsets. Delete them there with kafka-consumer-groups.sh, or leave the groups out"), name)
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
		p.notes.AddFor(noteShareGroups, shares...)
	} else {
		p.notes.AddFor(blocker("no-share-groups",
			"Kafka does not serve share groups. Use Kafka 4.2 or later with the feature share.version, "+
				"or leave these groups out with `tidemark mirror alter %s --groups RE`", p.rec.Name), shares...)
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
			p.notes.AddFor(findings.SettingsStay, name)
		case source.CodeOf(rejected[name]) == source.CodeGroupAuthorizationFailed:
			p.notes.AddFor(p.denied(acl.AlterConfigs, "share groups, to compare and set their settings"), name)
			p.needed.add(onGroup(name), acl.AlterConfigs)
		default:
			p.notes.Add(blocker("share-settings", "%s.", findings.RejectedSettings(rejected[name])))
		}
	}
	return err
}
