package guestplan

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
)

var (
	noteOffline = returnplan.Warning("guest-offline",
		"These topics are offline at Kafka whenever this command is not running, until the return ends or is aborted.")
	blockLagging = returnplan.Blocker("wait", "Every replica at Kafka must truncate its log, and some are not in the ISR. "+
		"Start their brokers and wait, or replace those replicas, of")
	blockFewBrokers = returnplan.Blocker("few-brokers", "Every replica must fetch from the guest. "+
		"Start more of Kafka's brokers, or lower --replication-factor, for")
	blockReassigning = returnplan.Blocker("wait", "Wait for the end of Kafka's reassignment, or cancel it, of")
	blockCordoned    = returnplan.Blocker("cordoned", "Kafka does not reassign a partition while all log directories of "+
		"one of its brokers are cordoned. Clear cordoned.log.dirs, or return without --broker-config, for")
)

// Prepare implements returnplan.Way. It checks that the guest can take over each partition.
func (w *way) Prepare(p *returnplan.Planning) {
	d := p.Draft
	if why := p.WhyNoGuest(); why != "" {
		d.Notes.Add(returnplan.Blocker("no-guest", "Kafka cannot follow a temporary broker, because %s. "+
			"Return without --broker-config, which writes to Kafka as its client.", why))
		return
	}
	if d.Kafka.Denied.Has(acl.Alter) {
		d.Deny(acl.Alter, returnplan.OnCluster, "the cluster, to give Kafka its partitions back.")
	}
	d.Notes.Add(noteOffline)
	checkRehearsal(p)
	reassigning := returnplan.Ask(d, d.Known.Hosting, returnplan.HostingQuestion{}).Reassigning
	for _, t := range p.Topics {
		if t.Copying == nil && t.Plan.Recreates() && int(t.Plan.Replicas) > d.Kafka.Brokers {
			t.Add(blockFewBrokers)
		}
		if t.Copying != nil || t.Plan.Recreates() {
			continue
		}
		for n := range t.Surveys {
			if slices.Contains(reassigning, t.Partition(n)) {
				d.Notes.AddFor(blockReassigning, t.Partition(n).String())
				waitFor(p, "the reassignments at Kafka")
			}
		}
		for _, c := range d.Kafka.Access[t.Name].InSync {
			if n := int(c.Partition); n < len(t.Surveys) && c.InSync < c.Replicas {
				d.Notes.AddFor(blockLagging, t.Partition(n).String())
				waitFor(p, "the replicas that are out of sync")
			}
		}
		if hasCordonedReplica(t) {
			t.Add(blockCordoned)
		}
	}
}

func waitFor(p *returnplan.Planning, what string) {
	if wait := (returnapi.ReturnWait{For: what}); !slices.Contains(p.Shown.Waits, wait) {
		p.Shown.Waits = append(p.Shown.Waits, wait)
	}
}

func hasCordonedReplica(t *returnplan.TopicDraft) bool {
	d := t.Whole.Draft
	space := returnplan.Ask(d, d.Known.Space, returnplan.SpaceQuestion{})
	isCordoned := func(broker types.BrokerID) bool {
		dirs := space.Brokers[broker]
		return len(dirs) > 0 && !slices.ContainsFunc(dirs, func(dir returnplan.LogDir) bool { return !dir.IsCordoned })
	}
	for _, p := range t.Plan.Partitions {
		if slices.ContainsFunc(p.Assignment, isCordoned) {
			return true
		}
	}
	return false
}
