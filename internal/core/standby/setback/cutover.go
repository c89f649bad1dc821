package setback

import (
	"slices"

	"tidemark/internal/core/types"
)

// Cutover is what a failover knows about the cutover of a return whose records have not all been mirrored again.
type Cutover struct {
	// Pending has the topics that are about to go back to their cutover, with its time.
	Pending map[string]types.Millis
	// Floors are the positions at the cutover. This cluster has all output up to them.
	Floors map[Key]types.Offset
	// Unknown are the positions on pending topics that groups have first committed at Kafka. Each leads to the log start.
	Unknown []Change
}

// ConsiderCutover makes a partition stale from a cutover on, whatever the mirror has copied of it.
func (p *Plan) ConsiderCutover(tp types.TopicPartition, at types.Millis) {
	isIt := func(s Stale) bool { return s.TopicPartition == tp }
	p.Old, p.Recent = slices.DeleteFunc(p.Old, isIt), slices.DeleteFunc(p.Recent, isIt)
	p.Consider(tp, at)
}

// AddUnknown adds what the pending topics need themselves to a decision about the others.
func (c Cutover) AddUnknown(d *Decision) {
	unknown := Setback{Changes: c.Unknown}
	for _, change := range c.Unknown {
		unknown.Causes = append(unknown.Causes, Stale{change.TopicPartition, c.Pending[change.Topic]})
		unknown.Undated = append(unknown.Undated, change.Group)
	}
	d.Safe.Add(unknown)
}
