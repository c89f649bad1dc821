package clientplan

import (
	"fmt"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
)

// Prepare implements returnplan.Way.
func (w *way) Prepare(p *returnplan.Planning) {
	planTransactions(p)
	planElections(p)
	planProducerIDs(p)
}

// planTransactions decides how markers get into Kafka's logs.
func planTransactions(p *returnplan.Planning) {
	d, clients := p.Draft, p.Facts.Clients
	var hasGaps, hasTransactions bool
	for _, t := range p.Topics {
		hasGaps = hasGaps || t.Shown.Gaps > 0 && !t.Plan.Renumber
		for _, s := range t.Surveys {
			hasTransactions = hasTransactions || s.Backlog.Transactional
		}
	}
	d.Return.Markers = d.Kafka.TakesMarkers
	slowGaps := hasGaps && !d.Return.Markers
	if slowGaps {
		d.Notes.Add(returnplan.Warning("slow-gaps", "%s", whyGapsAreSlow(d)))
		d.Permissions.Helpful.Add(returnplan.OnCluster, acl.ClusterAction)
	}
	// Transactional producers may start here after the preview, which must not outdate the plan.
	mayWrite := clients.UseTransactions || hasTransactions || slowGaps
	if !mayWrite || !d.Return.KeepsOffsets() {
		return
	}
	d.RequireTransactionalIDs()
	obstacle := planDirect(d, p.Request.KeepBrokerSettings)
	if obstacle != "" {
		d.Notes.Add(noteCoordinated.Explains("Transactions are replayed through Kafka's coordinators. "+
			"A Kafka leader election, or an interruption longer than transaction.max.timeout.ms, "+
			"can then add a marker that halts the return and calls for a rebuild. The reason is that %s.", obstacle))
	} else if len(d.Return.Settings) > 0 {
		d.Notes.Add(noteVerification)
	}
}

// PlanRestoredMarkers decides how a restore would write markers. Staging shows whether any are needed.
func PlanRestoredMarkers(d *returnplan.Draft, keepBrokerSettings bool) {
	d.Return.Markers = d.Kafka.TakesMarkers
	// Tidemark accepts transactional records only through its coordinators, and a renumbered copy has none.
	if d.Kafka.IsTidemark || !d.Return.KeepsOffsets() {
		return
	}
	if !d.Return.Markers {
		d.Notes.Add(returnplan.Detail("slow-gaps", "%s", whyGapsAreSlow(d)))
	}
	obstacle := planDirect(d, keepBrokerSettings)
	if obstacle != "" {
		d.Notes.Add(noteCoordinated.Explains("Any transactions are replayed through Kafka's coordinators, "+
			"which is slower, and an election there can make the copy start over. The reason is that %s.", obstacle))
	} else if len(d.Return.Settings) > 0 {
		d.Notes.Add(noteVerification.Explains("If the records have transactions, %s is turned off on ALL Kafka "+
			"brokers during the copy. --keep-broker-settings avoids this.", writeback.Verification))
	}
}

func whyGapsAreSlow(d *returnplan.Draft) string {
	return d.Lacks(acl.ClusterAction,
		"the cluster, so compacted offsets are very slow to copy where placeholder records cannot be used.")
}

// planDirect has the plan write markers itself, if Kafka can be made to accept transactional records that no
// coordinator knows of. A coordinator may write a marker twice after an election. Otherwise it returns the reason.
func planDirect(d *returnplan.Draft, keepBrokerSettings bool) (obstacle string) {
	v := returnplan.Ask(d, d.Known.Verification, returnplan.VerificationQuestion{OnlyReads: keepBrokerSettings})
	var missing []string
	if !d.Return.Markers {
		missing = append(missing, "ClusterAction")
	}
	if v.IsHidden {
		missing = append(missing, "DescribeConfigs")
	}
	if v.Rejection.Is(errcode.ClusterAuthorizationFailed) {
		missing = append(missing, "AlterConfigs")
	}
	switch {
	case !v.IsOff && keepBrokerSettings:
		return "you passed --keep-broker-settings"
	case len(missing) > 0:
		d.Permissions.Helpful.Add(returnplan.OnCluster, acl.ClusterAction, acl.DescribeConfigs, acl.AlterConfigs)
		return fmt.Sprintf("%s (see --admin-config) lacks %s on the cluster", d.Kafka.User.Principal, strings.Join(missing, ", "))
	case v.IsPinned:
		return "a broker has its own " + writeback.Verification + "=true"
	case v.Rejection != nil:
		return "Kafka rejects the broker setting: " + v.Rejection.Text
	case v.HasOtherProducers && !outcome.Accepted(d.Return.Accepted).Has(outcome.UnverifiedTransactions, ""):
		return fmt.Sprintf("other transactional producers may be using Kafka, and need %s. To turn that off anyway, add --accept %s",
			writeback.Verification, outcome.UnverifiedTransactions)
	case !v.IsOff:
		d.Return.Settings = []meta.ReturnSetting{writeback.NewSetting(writeback.Verification, v.Value, new("false"), v.Value)}
	}
	d.Return.Direct = true
	return ""
}
