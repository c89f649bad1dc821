package clientplan

import (
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
)

// offerGuest recommends a return with a guest, if that spares something and Kafka can have one. It reports whether it has.
func offerGuest(p *returnplan.Planning, e estimate, addsMarkers bool) bool {
	var rebuilds, shifts bool
	for _, t := range p.Topics {
		rebuilds = rebuilds || t.Plan.Mode == "" || t.Plan.Mode == meta.ModeRebuild && !t.IsRecreated
		shifts = shifts || t.Plan.Renumber
	}
	var gains []string
	if rebuilds {
		gains = append(gains, "deletes no topic")
	}
	if shifts {
		gains = append(gains, "keeps all offsets")
	}
	if addsMarkers {
		gains = append(gains, "adds no transaction marker")
	}
	if e.endless || e.ms >= slowRebuildMs {
		gains = append(gains, "is as fast as the mirror")
	}
	if len(gains) == 0 || p.WhyNoGuest() != "" {
		return false
	}
	command := "tidemark mirror return " + p.Facts.Mirror.Name + " --broker-config /etc/kafka/server.properties --dry-run"
	if len(p.Request.To) > 0 {
		command += " --to " + strings.Join(p.Request.To, ",")
	}
	p.Draft.Notes.Add(returnplan.Warning("guest-instead", "A return with a guest is the better way, because it %s.",
		strings.Join(gains, " and ")).
		Asks("Preview it at Kafka's site.", command))
	return true
}
