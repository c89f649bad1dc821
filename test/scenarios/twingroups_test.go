//go:build kafka

package scenarios

import (
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

// The groups of a scenario with a twin, besides plainGroup, which commits without members.
const (
	classicGroup    = "classic"
	kip848Group     = "kip848"
	outOfOrderGroup = "parallel"
)

var twinGroups = []string{plainGroup, classicGroup, kip848Group, outOfOrderGroup, transactionalGroup}

// reader is a group that has committed in a topic.
type reader struct{ group, topic string }

var groupWork = []choice{
	{"a group reads", 6, (*generator).groupReads},
	{"delete a group", 1, (*generator).deleteGroup},
	{"delete a group's offset", 1, (*generator).deleteOffset},
	{"a share group reads", 2, (*generator).shareGroupReads},
	{"delete a share group's offsets", 1, (*generator).deleteShareOffsets},
	{"change a group's setting", 1, (*generator).alterGroup},
}

func (g *generator) groupReads() bool {
	group, topic, percent := oneOf(g, twinGroups...), g.anyTopic(), oneOf(g, 0, 50, 100, 100)
	if group == outOfOrderGroup {
		percent = oneOf(g, 0, 50)
	}
	g.readers = append(g.readers, reader{group, topic})
	g.commitAt(group, topic, percent)
	return true
}

func (g *generator) commitAt(group, topic string, percent int) {
	g.add(func(r *run) {
		reader := twin.Reader{Place: twin.Place{Topic: r.name(topic)}, Group: r.name(group)}
		offsets, ends, _ := r.positions(reader.Place, percent)
		r.both(func(s *site) error {
			position := twin.Position{Offset: offsets[s]}
			if group == outOfOrderGroup {
				position.Done = max(0, ends[s]-offsets[s]-1)
			}
			return r.commitAs(s, group, reader.Topic, position)
		})
		r.twin.allowed.Committed(reader, offsets[r.target], time.Now(), group == outOfOrderGroup)
		r.cover("group: " + group)
	}, "the group %s commits at %d%% of %s-0", group, percent, topic)
}

// member identifies who commits. Its generation is -1 for a commit from outside the group.
type member struct {
	group, id  string
	generation int32
}

// commitAs commits in the way of a group's consumers, which have left the group again when it returns.
func (r *run) commitAs(s *site, group, topic string, position twin.Position) error {
	m := member{group: r.name(group), generation: -1}
	commit := func(m member) error {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Offset, p.Metadata = position.Offset, new(position.Metadata())
		id, err := s.client.TopicID(r.ctx, topic)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.MemberID, req.Generation = m.group, m.id, m.generation
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
		resp, err := req.RequestWith(r.ctx, s.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	switch {
	case group == transactionalGroup:
		return r.commitInTransaction(s, m.group, topic, position.Offset)
	case group == kip848Group && r.hasShareGroups():
		return r.asConsumerMember(s, m, topic, commit)
	case group == classicGroup:
		return r.asClassicMember(s, m, topic, commit)
	}
	return commit(m)
}

func (r *run) commitInTransaction(s *site, group, topic string, offset int64) error {
	id := producerID{java, 2}
	p := r.producer(s, id).(javaProducer)
	r.must(p.begin(), p.sendOffset(group, topic, 0, offset), p.end(r.ctx, true))
	r.awaitCompleted(s, id)
	r.history[committedInTransaction] = r.history[committedInTransaction] || s == r.tidemark
	return nil
}

func (r *run) asClassicMember(s *site, m member, topic string, act func(member) error) error {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	join := kmsg.JoinGroupRequest{
		Group: m.group, SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 30_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}
	joined, err := join.RequestWith(r.ctx, s.client)
	if err == nil && joined.ErrorCode == kerr.MemberIDRequired.Code {
		join.MemberID = joined.MemberID
		joined, err = join.RequestWith(r.ctx, s.client)
	}
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	m.id, m.generation = joined.MemberID, joined.Generation
	sync := kmsg.SyncGroupRequest{
		Group: m.group, MemberID: m.id, Generation: m.generation, ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
	}
	synced, err := sync.RequestWith(r.ctx, s.client)
	r.must(err)
	acted := act(m)
	leave := kmsg.LeaveGroupRequest{Group: m.group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}
	left, err := leave.RequestWith(r.ctx, s.client)
	r.must(err)
	return errors.Join(kerr.ErrorForCode(synced.ErrorCode), acted, kerr.ErrorForCode(left.ErrorCode))
}

func newMemberID() string { return rand.Text()[:21] + "A" } // Kafka needs a UUID in base64

func (r *run) asConsumerMember(s *site, m member, topic string, act func(member) error) error {
	m.id = newMemberID()
	beat := kmsg.ConsumerGroupHeartbeatRequest{
		Group: m.group, MemberID: m.id, RebalanceTimeoutMillis: 30_000, SubscribedTopicNames: []string{topic},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	joined, err := beat.RequestWith(r.ctx, s.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	m.generation = joined.MemberEpoch
	acted := act(m)
	leave := kmsg.ConsumerGroupHeartbeatRequest{Group: m.group, MemberID: m.id, MemberEpoch: -1, RebalanceTimeoutMillis: -1}
	left, err := leave.RequestWith(r.ctx, s.client)
	r.must(err)
	return errors.Join(acted, kerr.ErrorForCode(left.ErrorCode))
}

// takeReader returns a group that has committed in a topic which still exists, and forgets it.
func (g *generator) takeReader() (group, topic string, ok bool) {
	if len(g.readers) == 0 {
		return "", "", false
	}
	taken := oneOf(g, g.readers...)
	g.readers = slices.DeleteFunc(g.readers, func(other reader) bool { return other.group == taken.group })
	return taken.group, taken.topic, true
}

func (g *generator) deleteGroup() bool {
	group, _, ok := g.takeReader()
	if !ok {
		return false
	}
	g.add(func(r *run) {
		r.both(func(s *site) error {
			results, err := s.client.Admin().DeleteGroups(r.ctx, r.name(group))
			return errors.Join(err, results.Error())
		})
	}, "delete the group %s", group)
	return true
}

func (g *generator) deleteOffset() bool {
	group, topic, ok := g.takeReader()
	if !ok {
		return false
	}
	g.add(func(r *run) {
		r.both(func(s *site) error {
			results, err := s.client.Admin().DeleteOffsets(r.ctx, r.name(group), kadm.TopicsSet{r.name(topic): {0: {}}})
			return errors.Join(err, results[r.name(topic)][0])
		})
	}, "delete the offset of the group %s in %s-0", group, topic)
	return true
}

// shareGroupReads lets a member accept records, and then resets the group, because the start offset that Kafka
// reports can trail the acknowledgements.
func (g *generator) shareGroupReads() bool {
	topic, percent := g.anyTopic(), oneOf(g, 0, 50, 100)
	g.sharedTopic = topic
	g.add(func(r *run) {
		if !r.hasShareGroups() {
			return
		}
		reader := twin.Reader{Place: twin.Place{Topic: r.name(topic)}, Group: r.name(judge.ShareGroup)}
		offsets, _, _ := r.positions(reader.Place, percent)
		r.both(func(s *site) error { return s.client.SetStartOffset(r.ctx, reader.Group, reader.Topic, 0) })
		r.both(func(s *site) error { return s.client.Accept(r.ctx, reader.Group, reader.Topic, offsets[s]) })
		r.both(func(s *site) error { return s.client.SetStartOffset(r.ctx, reader.Group, reader.Topic, offsets[s]) })
		r.twin.allowed.Committed(reader, 0, time.Now(), false)
		r.twin.allowed.Committed(reader, offsets[r.target], time.Now(), false)
	}, "the share group accepts %d%% of %s-0", percent, topic)
	return true
}

func (g *generator) deleteShareOffsets() bool {
	topic := g.sharedTopic
	if topic == "" {
		return false
	}
	g.sharedTopic = ""
	g.add(func(r *run) {
		if !r.hasShareGroups() {
			return
		}
		r.both(func(s *site) error {
			req := kmsg.DeleteShareGroupOffsetsRequest{
				GroupID: r.name(judge.ShareGroup), Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: r.name(topic)}},
			}
			resp, err := req.RequestWith(r.ctx, s.client)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		})
	}, "delete the share group's offsets in %s", topic)
	return true
}

// groupSetting is one that is mirrored. The manual lists those that are not among the differences from Kafka.
const groupSetting = "share.record.lock.duration.ms"

func (g *generator) alterGroup() bool {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: groupSetting, Value: new(oneOf(g, "20000", "45000"))}
	text := "set to " + *change.Value
	if g.percent(30) {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		text = "removed"
	}
	g.add(func(r *run) {
		if !r.hasShareGroups() {
			return
		}
		r.change(func(s *site) error {
			req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: r.name(judge.ShareGroup),
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
			}}}
			resp, err := req.RequestWith(r.ctx, s.client)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
		})
	}, "the share group's %s is %s", groupSetting, text)
	return true
}

func (r *run) readGroupSettings(s *site, facts map[string]string) error {
	if !r.hasShareGroups() {
		return nil
	}
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: r.name(judge.ShareGroup), ConfigNames: []string{groupSetting},
	}}}
	resp, err := req.RequestWith(r.ctx, s.client)
	if err != nil {
		return err
	}
	for _, config := range resp.Resources[0].Configs {
		facts["the share group's "+config.Name] = *config.Value
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}
