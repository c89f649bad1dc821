package control

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Outage describes a partition without a leader.
type Outage struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// WaitingFor are the brokers that block the election: down, or unable to read their log.
	// It is empty while an election is in progress.
	WaitingFor []types.BrokerID `json:"waitingFor"`
	// CanForce is true if a running replica could lead after a forced election.
	CanForce bool `json:"canForce"`
	// Reason states the cause and the remedy.
	Reason string `json:"reason"`
}

// IsLeaderless reports whether Metadata responses show the partition without a leader.
func IsLeaderless(image *meta.Image, p *meta.Partition) bool {
	return p.Record == nil || NeedsLeader(image, p.Record)
}

// Outages lists the cluster's leaderless partitions by topic name and partition.
func Outages(image *meta.Image) []Outage {
	list := []Outage{}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if IsLeaderless(image, p) {
				list = append(list, Diagnose(image, p))
			}
		}
	}
	return list
}

// Diagnose explains what a leaderless partition is waiting for.
func Diagnose(image *meta.Image, p *meta.Partition) Outage {
	o := Outage{Partition: p.ID.Number, WaitingFor: []types.BrokerID{}}
	if t, ok := image.Topic(p.ID.Topic); ok {
		o.Topic = t.Record.Name
	}
	r := p.Record
	if r == nil {
		o.Reason = fmt.Sprintf("its metadata record is unreadable (%v); inspect it with `tidemark meta`", p.Fault)
		return o
	}
	reports := ReportsOf(image, p.ID)
	usable := func(id types.BrokerID) bool {
		_, registered := image.Broker(id)
		return registered && !reports[id].Offline
	}
	o.CanForce = slices.ContainsFunc(r.Replicas, usable)
	needed := holders(r)
	if r.Restored {
		needed = slices.Clone(r.Replicas)
	}
	if !slices.ContainsFunc(slices.Concat(r.ISR, r.ELR), func(m meta.ISRMember) bool { return intact(image, m) }) {
		o.WaitingFor = append(o.WaitingFor, slices.DeleteFunc(needed, usable)...)
	}
	o.Reason = remedy(o.WaitingFor, o.CanForce, fmt.Sprintf("tidemark cluster elect --topic=%s --partition %d", o.Topic, o.Partition))
	return o
}

// SummarizeOutages describes a non-empty list of outages in one line.
func SummarizeOutages(list []Outage) string {
	var brokers []types.BrokerID
	canForce := false
	for _, o := range list {
		brokers, canForce = append(brokers, o.WaitingFor...), canForce || o.CanForce
	}
	slices.Sort(brokers)
	if len(list) == 1 {
		return fmt.Sprintf("partition %s-%d has no leader: %s", list[0].Topic, list[0].Partition, list[0].Reason)
	}
	return fmt.Sprintf("%d partitions have no leader: %s", len(list), remedy(slices.Compact(brokers), canForce, "tidemark cluster elect"))
}

func remedy(waitingFor []types.BrokerID, canForce bool, command string) string {
	switch {
	case len(waitingFor) == 0 && !canForce:
		return "no replica can be elected; inspect the metadata with `tidemark meta`"
	case len(waitingFor) == 0:
		return fmt.Sprintf("an election is in progress; if it does not finish, `%s` forces one", command)
	case !canForce:
		return fmt.Sprintf("no running broker has a usable replica; start or repair brokers %v", waitingFor)
	}
	return fmt.Sprintf("waiting for brokers %v; start or repair them, or run `%s`, which loses the records that only they have", waitingFor, command)
}

// HasLeaderless reports whether a partition of a topic is leaderless.
func HasLeaderless(image *meta.Image, topic types.TopicID) bool {
	for p := range image.PartitionsOf(topic) {
		if IsLeaderless(image, p) {
			return true
		}
	}
	return false
}
