package returnplan

import (
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
)

// noteExpiredTails names the unmirrored records that Kafka has deleted before they were saved, in the preview and the result.
func noteExpiredTails(p *Planning) {
	var records int64
	var topics []string
	for _, t := range p.Topics {
		before := records
		for _, s := range t.Surveys {
			records += s.Expired
		}
		if records > before && t.Copying == nil {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) == 0 {
		return
	}
	lost := findings.Expired.Says("Kafka has deleted up to %s before the standby could save them, so they are lost, in",
		phrase.Count(records, "unmirrored record"))
	p.Draft.Notes.AddFor(lost, topics...)
	findings.Record(p.Draft.Return, findings.Expired, lost.Naming(topics...)...)
}
