package clientplan

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
)

// mayKeepOffsets reports a consumer of one of the sorted topics. Streams' restore consumer gets new positions with each task.
func mayKeepOffsets(c clientinfo.Client, topics []string) bool {
	reads := c.FetchedAt > 0 && c.MayUse(func(name string) bool { return planrecord.Has(topics, name) })
	return reads && !clientinfo.IsRestoreConsumer(c.ClientID)
}

// planRenumberedClients names the applications that a return's renumbering affects.
func planRenumberedClients(p *returnplan.Planning) {
	d, topics := p.Draft, planrecord.Renumbered(p.Draft.Return)
	if len(topics) == 0 {
		return
	}
	var ungrouped []string
	for _, c := range p.Facts.Clients.Connected {
		if mayKeepOffsets(c, topics) && !c.Member {
			ungrouped = append(ungrouped, c.ClientID+" at "+c.Host)
		}
	}
	others := len(d.Return.Notes)
	readers := AdviseRenumbered(d, p.Facts.Groups.Translated(d.Return), ungrouped, p.Facts.Clients.TwoPhase.Items)
	d.Notes.Add(findings.Renumbered.For(d.Return.Notes[others:]...)...)
	d.Notes.AddFor(returnplan.NoteStopGroups.Explains("Consumers of renumbered topics cannot move while they run. "+
		"Stop these groups for the cutover, and RESTART them at Kafka"), readers...)
}

// AdviseRenumbered says what applications must do before they start at Kafka, and returns the groups that must stop.
// The plan keeps the advice for its result.
func AdviseRenumbered(d *returnplan.Draft, offsets []meta.RestoredOffset, ungrouped, flink []string) (readers []string) {
	topics := planrecord.Renumbered(d.Return)
	if len(topics) == 0 {
		return nil
	}
	var advice note.List
	readers, streams := planrecord.RenumberedReaders(d.Return, offsets)
	advice.AddFor(note.Plain("The committed records get NEW OFFSETS, and groups' offsets are translated. "+
		"Afterwards, translate any stored outside Kafka with `tidemark mirror translate %s TOPIC:PARTITION:OFFSET`, "+
		"and delete Kafka Streams state built from", d.Mirror.Name), topics...)
	advice.AddFor(note.Plain("DELETE the local state (state.dir) of these Kafka Streams applications on every "+
		"instance, before they start at Kafka"), streams...)
	advice.AddFor(note.Plain("These consumers have no group. "+
		"Stop them before the cutover, and translate any offsets that they store"), ungrouped...)
	advice.AddFor(note.Plain("A Flink savepoint has the old offsets. If these jobs read renumbered topics, "+
		"give their Kafka sources a new uid, and start them from the committed offsets"), flink...)
	findings.Record(d.Return, findings.Renumbered, advice.Messages()...)
	return readers
}
