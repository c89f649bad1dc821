package consumer

import "tidemark/internal/core/types"

// Records returns one record for each key of the group, in the order in which Kafka writes them.
func (g *Group) Records() (records []Record) {
	members := sortedKeys(g.members)
	for _, id := range members {
		records = append(records, ProfileRecord{Member: id, Value: &g.members[id].Profile})
	}
	records = append(records, EpochRecord{Epoch: g.epoch, Hash: g.hash, Time: g.since})
	for _, regex := range sortedKeys(g.regexes) {
		records = append(records, RegexRecord{Regex: regex, Value: g.regexes[regex]})
	}
	for _, id := range sortedKeys(g.targets) {
		records = append(records, TargetRecord{Member: id, Partitions: g.targets[id]})
	}
	records = append(records, TargetEpochRecord{Epoch: g.targetEpoch})
	for _, id := range members {
		records = append(records, PositionRecord{Member: id, Value: &g.members[id].Position})
	}
	return records
}

// ChangedAt returns the wall time of the group's last new epoch.
func (g *Group) ChangedAt() types.Millis { return g.since }
