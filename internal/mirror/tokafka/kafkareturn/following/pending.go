// Package following keeps a return in step with the cluster that is still the primary. It finds the changes that the
// stored plan does not cover, and makes clients' changes wait from the cutover on. It reads only this cluster's metadata.
package following

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// Pending is what has changed here since a return's plan was made or last amended. All lists are sorted.
type Pending struct {
	// Added topics have been created, Changed ones have other settings, more partitions or deleted records, and Gone ones
	// have been deleted. A follower's topic is also gone if its logs have been rewritten.
	Added, Changed, Gone []string
	// Others is set if the stay has other changes: deletions, ACLs, quotas, users or group configs.
	Others bool
}

// IsEmpty reports whether the plan covers everything.
func (p Pending) IsEmpty() bool { return len(p.Added)+len(p.Changed)+len(p.Gone) == 0 && !p.Others }

func (p Pending) String() string {
	var kinds []string
	if topics := slices.Concat(p.Added, p.Changed, p.Gone); len(topics) > 0 {
		kinds = append(kinds, "topics ("+phrase.Names(topics)+")")
	}
	if p.Others {
		kinds = append(kinds, "rights, quotas or deletions")
	}
	return strings.Join(kinds, " and ")
}

// Find compares a mirror's return with an image. It finds nothing for a plan that cannot be amended.
func Find(image *meta.Image, rec *meta.MirrorRecord) (p Pending) {
	ret := rec.Return
	if !ret.Active() || ret.Following == nil {
		return p
	}
	defaults := defaultsOf(image, rec)
	for _, t := range ret.Topics {
		local, exists := image.Topic(t.ID)
		isOutdated := exists && ret.IsFollower && (isRewritten(image, local, &t) || sourceloss.WasKeptTopic(image, rec, t.Name))
		if !exists || isOutdated {
			p.Gone = append(p.Gone, t.Name)
		} else if topicBasis(image, rec, local, defaults, ret) != t.Basis {
			p.Changed = append(p.Changed, t.Name)
		}
	}
	writable, _, _ := localstate.Returnable(image, rec) // the plan has parsed the same filter
	if ret.IsFollower {
		writable = Followable(image, rec)
	}
	for _, name := range writable {
		local, _ := image.TopicByName(name)
		first, _ := image.Partition(local.ID, 0)
		isCreatedHere := len(first.Promotions) == 0
		if ret.Topic(name) == nil && (isCreatedHere || ret.IsFollower) && Selects(ret, name) {
			p.Added = append(p.Added, name)
		}
	}
	p.Others = stayBasis(image, rec, ret) != ret.Following.Basis
	return p
}

// Selects reports whether a return's request covers a topic in the mirror's filter.
func Selects(ret *meta.Return, topic string) bool {
	return len(ret.Following.Topics) == 0 || planrecord.Has(ret.Following.Topics, topic)
}

// Stamp records in a plan the state that it covers. The planning must have read nothing older than the image and the record.
func Stamp(plan *meta.Return, image *meta.Image, rec *meta.MirrorRecord) {
	defaults := defaultsOf(image, rec)
	for i, t := range plan.Topics {
		local, _ := image.Topic(t.ID)
		plan.Topics[i].Basis = topicBasis(image, rec, local, defaults, plan)
		if plan.IsFollower {
			stampLogs(image, local, &plan.Topics[i])
		}
	}
	plan.Following.Basis = stayBasis(image, rec, plan)
}

func digest(h hash.Hash) string { return hex.EncodeToString(h.Sum(nil)[:8]) }

// defaultsOf describes the broker defaults that were changed during the stay. They are planned as settings of every topic.
func defaultsOf(image *meta.Image, rec *meta.MirrorRecord) (values []string) {
	brokers := []types.BrokerID{types.NoBroker}
	for node := range image.Nodes() {
		brokers = append(brokers, node.ID)
	}
	for _, key := range rec.CurrentStay().Defaults {
		for _, broker := range brokers {
			if stored, exists := image.BrokerConfig(broker); exists && stored.Record != nil && stored.Record.Configs[key] != "" {
				values = append(values, fmt.Sprint(broker, " ", key, "=", stored.Record.Configs[key]))
			}
		}
	}
	return values
}

// WasShortened reports whether a topic's retention has been lowered during the stay, and raised again.
func WasShortened(rec *meta.MirrorRecord, topic *meta.Topic) bool {
	return slices.ContainsFunc(rec.CurrentStay().Lengthened, func(id types.TopicID) bool {
		return id == topic.ID || id.IsZero() && topic.Record.Configs[writeback.RetentionMs] == "" // it has the brokers' default
	})
}

func topicBasis(image *meta.Image, rec *meta.MirrorRecord, topic *meta.Topic, defaults []string, plan *meta.Return) string {
	h, t := sha256.New(), topic.Record
	fmt.Fprintf(h, "%d %q\n", t.Partitions, defaults)
	if plan.IsFollower {
		addSourceSettings(h, image, t)
	}
	if !returnway.Of(plan).SuspendsRetention && WasShortened(rec, topic) { // records may be gone under the same settings
		fmt.Fprintln(h, "shortened", rec.CurrentStay().Repeats)
	}
	for p := range image.PartitionsOf(topic.ID) {
		if p.Record != nil && p.Record.DeletedBelow > 0 && !txnhistory.IsRepartition(t.Name) { // Streams purges those at Kafka
			fmt.Fprintln(h, p.ID.Number, p.Record.DeletedBelow)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		if !strings.HasSuffix(key, ".throttled.replicas") { // those name this cluster's brokers
			fmt.Fprintf(h, "%q %q\n", key, t.Configs[key])
		}
	}
	return digest(h)
}

// stayBasis covers each recorded item with its present state, because an item is recorded only once.
func stayBasis(image *meta.Image, rec *meta.MirrorRecord, plan *meta.Return) string {
	h, stay := sha256.New(), rec.CurrentStay()
	fmt.Fprintln(h, len(stay.Topics), len(stay.Offsets), stay.Repeats, stay.Incomplete)
	if plan.IsFollower {
		addAccess(h, image)
	}
	for _, b := range stay.ACLs {
		fmt.Fprintln(h, "acl", image.ACLs().Has(b))
	}
	for _, k := range stay.Quotas {
		fmt.Fprintf(h, "quota %q\n", image.ConfigsOf(meta.Entity{User: k.User, Client: k.Client})[k.Key])
	}
	for _, k := range stay.GroupConfigs {
		fmt.Fprintf(h, "group %q\n", image.ConfigsOf(meta.Entity{Group: k.Group})[k.Key])
	}
	for _, id := range stay.Users { // the return reads the passwords when it sets them
		e, exists := image.Scram(id)
		fmt.Fprintln(h, "user", exists, exists && len(e.Record.SaltedPassword) > 0)
	}
	return digest(h)
}
