package kafkaadmin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

const (
	// stemMax leaves room for the infix and the hash within Kafka's 249 characters.
	stemMax = 220
	// partitionsAtOnce bounds what a rehearsal adds to the cluster, unless one topic has more.
	partitionsAtOnce = 1000
	// sampleBytesAtOnce bounds the samples in flight, unless one is larger.
	sampleBytesAtOnce = 4 << 20
)

// RehearsalRights are the operations that a rehearsal needs on its topics, as kafka-acls.sh takes them.
const RehearsalRights = "Create --operation Delete --operation Write --operation DescribeConfigs --operation AlterConfigs"

// Rehearsal tries the replacements of topics under unused names, before the topics are deleted.
// Kafka reports that a topic exists before it consults its policy, so their own names prove nothing.
type Rehearsal struct {
	Kafka source.Writer
	// ID makes the names unique. A repeat with the same ID removes what an earlier attempt has left.
	ID string
	// Guest is set if Kafka will fetch the records. It then checks none of them, so Run writes no samples.
	Guest bool
}

// Prefix begins the name under which a topic is rehearsed. It extends the topic's name, so that
// prefixed ACLs and most naming policies apply to both.
func Prefix(topic string) string {
	return topic[:min(len(topic), stemMax)] + mirrorconfig.RehearsalInfix
}

func (r Rehearsal) name(topic string) string {
	sum := sha256.Sum256([]byte(r.ID + " " + topic))
	return fmt.Sprintf("%s%x", Prefix(topic), sum[:4])
}

// NewTopic describes a planned topic with the settings of a stage.
func NewTopic(t meta.ReturnTopic, at writeback.Stage) source.NewTopic {
	return source.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions)), Replicas: t.Replicas, Placement: t.Placement,
		Configs: writeback.Values(t.Settings, at)}
}

func (r Rehearsal) newTopics(topics []meta.ReturnTopic) (list []source.NewTopic) {
	for _, t := range topics {
		t.Name = r.name(t.Name)
		list = append(list, NewTopic(t, writeback.During))
	}
	return list
}

// Validate asks whether Kafka would create a topic under its rehearsal's name.
func (r Rehearsal) Validate(ctx context.Context, controller types.BrokerID, t source.NewTopic) (source.TopicDefaults, error) {
	t.Name = r.name(t.Name)
	return r.Kafka.ValidateTopic(ctx, controller, t)
}

// Defaults returns the settings that a new topic would get, or nil if Kafka does not say.
func (r Rehearsal) Defaults(ctx context.Context, controller types.BrokerID, topic string, partitions int, replicas int16) map[string]string {
	d, err := r.Kafka.ValidateTopic(ctx, controller,
		source.NewTopic{Name: r.name(topic), Partitions: int32(partitions), Replicas: replicas})
	if err != nil {
		return nil
	}
	return d.Configs
}

// Outlook is what Kafka says about a rehearsal without changing anything.
type Outlook struct {
	// Possible are the topics that can be rehearsed, and Denied those for which the user lacks a right.
	Possible []meta.ReturnTopic
	Denied   []string
	// Rejected has the reason for each topic whose replacement Kafka would not create.
	Rejected map[string]error
}

// Check asks Kafka whether it would create the replacements.
func (r Rehearsal) Check(ctx context.Context, controller types.BrokerID, topics []meta.ReturnTopic) (Outlook, error) {
	o := Outlook{Rejected: map[string]error{}}
	access, err := r.Kafka.TopicAccess(ctx, r.Names(topics))
	if err != nil {
		return o, err
	}
	results := r.Kafka.CreateTopics(ctx, controller, r.newTopics(topics), true)
	for i, t := range topics {
		err := results[i].Err
		lacks := func(op acl.Operation) bool { return !access[r.name(t.Name)].Allows(int8(op)) }
		switch code := source.CodeOf(err); {
		case code == errcode.TopicAuthorizationFailed:
			o.Denied = append(o.Denied, t.Name)
		case IsRefusal(err):
			o.Rejected[t.Name] = err
		case err != nil && code != errcode.TopicAlreadyExists: // a broker may not have seen the removal of an earlier attempt
			return o, err
		case slices.ContainsFunc([]acl.Operation{acl.Delete, acl.Write, acl.DescribeConfigs, acl.AlterConfigs}, lacks):
			o.Denied = append(o.Denied, t.Name)
		default:
			o.Possible = append(o.Possible, t)
		}
	}
	return o, nil
}

// CheckDeletion fails if Kafka does not delete topics. It asks for an id that no topic has.
func (r Rehearsal) CheckDeletion(ctx context.Context, controller types.BrokerID) error {
	sum := sha256.Sum256([]byte(r.ID))
	err := r.Kafka.DeleteTopics(ctx, controller, []types.TopicID{types.TopicID(sum[:16])})[0]
	if code := source.CodeOf(err); code == source.CodeNone || code == errcode.TopicDeletionDisabled {
		return err
	}
	return nil
}

// Names returns the names under which topics are rehearsed.
func (r Rehearsal) Names(topics []meta.ReturnTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = r.name(t.Name)
	}
	return names
}

// Run creates the replacements, writes to them, gives them their final settings and removes
// them. Of the topics that differ only in their names, it tries one.
func (r Rehearsal) Run(ctx context.Context, topics []meta.ReturnTopic) error {
	if err := r.Remove(ctx, topics); err != nil {
		return err
	}
	for _, round := range rounds(distinct(topics)) {
		if err := r.try(ctx, round); err != nil {
			return err
		}
	}
	return r.Remove(ctx, topics)
}

// distinct keeps the topic with the largest batch of each kind.
func distinct(topics []meta.ReturnTopic) []meta.ReturnTopic {
	topics = slices.SortedStableFunc(slices.Values(topics), func(a, b meta.ReturnTopic) int { return cmp.Compare(b.LargestBatch, a.LargestBatch) })
	seen := map[string]bool{}
	return slices.DeleteFunc(topics, func(t meta.ReturnTopic) bool {
		kind := fmt.Sprintf("%d %d %t %#v", len(t.Partitions), t.Replicas, trims(t), t.Settings)
		if t.Past != nil {
			kind += fmt.Sprint(t.Past.Final)
		}
		repeats := seen[kind]
		seen[kind] = true
		return repeats
	})
}

func trims(t meta.ReturnTopic) bool {
	return t.Pads()
}

func rounds(topics []meta.ReturnTopic) (list [][]meta.ReturnTopic) {
	partitions := partitionsAtOnce
	for _, t := range topics {
		if partitions+len(t.Partitions) > partitionsAtOnce {
			list, partitions = append(list, nil), 0
		}
		list[len(list)-1], partitions = append(list[len(list)-1], t), partitions+len(t.Partitions)
	}
	return list
}

func (r Rehearsal) try(ctx context.Context, topics []meta.ReturnTopic) (err error) {
	md, err := r.Kafka.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	var created []types.TopicID // the brokers may not list them yet
	defer func() { err = cmp.Or(err, r.deleteCreated(ctx, md.Controller, created)) }()
	for _, result := range r.Kafka.CreateTopics(ctx, md.Controller, r.newTopics(topics), false) {
		if result.Err == nil {
			created = append(created, result.ID)
		}
		err = cmp.Or(err, result.Err)
	}
	if err != nil {
		return err
	}
	final, finished := source.ConfigValues{}, source.ConfigValues{}
	atOnce := source.RequestsAtOnce
	for _, t := range topics {
		finished[r.name(t.Name)] = writeback.OwnValues(&t)
		final[r.name(t.Name)] = writeback.Values(t.Settings, writeback.After)
		atOnce = min(atOnce, int(sampleBytesAtOnce/max(1, t.LargestBatch)))
	}
	err = source.Overlap(ctx, len(topics), max(1, atOnce), func(i int) error {
		if err := Await(ctx, IsRefusal, func() error { return r.write(ctx, topics[i]) }); err != nil {
			return fmt.Errorf("%s: %w", r.name(topics[i].Name), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := ApplyFinal(ctx, r.Kafka, md.Brokers, final); err != nil {
		return err
	}
	if err := Validate(ctx, r.Kafka, finished); err != nil {
		return err
	}
	return r.tryFreeze(ctx, md.Brokers, topics)
}

// deleteCreated waits out the controller's quota, which the creation may just have used up.
func (r Rehearsal) deleteCreated(ctx context.Context, controller types.BrokerID, ids []types.TopicID) error {
	for {
		err := cmp.Or(r.Kafka.DeleteTopics(ctx, controller, ids)...)
		if source.CodeOf(err) != errcode.ThrottlingQuotaExceeded || clock.Sleep(ctx, propagationPoll) != nil {
			return err
		}
	}
}

// tryFreeze sets the limit with which a restore stops late writes, and then the topic's earlier one.
// Kafka shows its policy only the values that change, so a validation proves nothing about the second.
func (r Rehearsal) tryFreeze(ctx context.Context, brokers []source.Broker, topics []meta.ReturnTopic) error {
	frozen, earlier := source.ConfigValues{}, source.ConfigValues{}
	for _, t := range topics {
		if t.Past != nil {
			frozen[r.name(t.Name)] = map[string]*string{writeback.MaxBytes: new(writeback.FrozenBytes)}
			earlier[r.name(t.Name)] = map[string]*string{writeback.MaxBytes: writeback.Values(t.Settings, writeback.Before)[writeback.MaxBytes]}
		}
	}
	if err := Configure(ctx, r.Kafka, brokers, frozen); err != nil {
		return err
	}
	return Configure(ctx, r.Kafka, brokers, earlier)
}

// Remove deletes those of the rehearsal's topics that exist.
func (r Rehearsal) Remove(ctx context.Context, topics []meta.ReturnTopic) error {
	if len(topics) == 0 {
		return nil
	}
	return r.removeListed(ctx, r.Names(topics), func(string) bool { return true })
}

// removeListed deletes the selected ones of some topics, or of all for nil.
func (r Rehearsal) removeListed(ctx context.Context, names []string, selects func(topic string) bool) error {
	deleted := map[types.TopicID]bool{}
	return Await(ctx, IsRefusal, func() error {
		md, err := r.Kafka.Metadata(ctx, names)
		if err != nil {
			return err
		}
		var left error
		var ids []types.TopicID
		for _, t := range md.Topics {
			if t.Code != source.CodeNone || !selects(t.Name) {
				continue
			}
			left = fmt.Errorf("topic %s is still at Kafka", t.Name)
			if !deleted[t.ID] {
				ids = append(ids, t.ID)
			}
		}
		if err := r.deleteCreated(ctx, md.Controller, ids); err != nil {
			return err
		}
		for _, id := range ids {
			deleted[id] = true
		}
		return left
	})
}
