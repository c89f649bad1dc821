//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/scenarios/twin"
)

var topicWork = []choice{
	{"create a topic", 1, (*generator).createOnBoth},
	{"create a topic by using it", 1, (*generator).autoCreate},
	{"change a setting", 2, (*generator).alterOnBoth},
	{"declare the settings", 2, (*generator).declareSettings},
	{"add a partition", 1, (*generator).growOnBoth},
	{"delete records", 1, (*generator).trimOnBoth},
	{"purge by retention", 1, (*generator).purge},
	{"delete a topic", 1, (*generator).deleteOnBoth},
	{"recreate a topic", 1, (*generator).recreateOnBoth},
}

// twinSettings leave out the limits under which the two clusters would delete different records.
var twinSettings = map[string][]string{
	"cleanup.policy":         {"delete", "compact", "compact", "compact,delete"},
	"delete.retention.ms":    {shortDeleteRetention, "3600000"},
	"retention.ms":           {"-1", "86400000", "31536000000"},
	"message.timestamp.type": {"LogAppendTime", "CreateTime"},
	"max.message.bytes":      {"1000000", "3000000"},
	"compression.type":       {"gzip", "uncompressed"},
}

func (g *generator) twinSpec() topicSpec {
	spec := topicSpec{partitions: oneOf(g, -1, 1, 2), settings: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(twinSettings)) {
		if g.percent(20) || key == "cleanup.policy" && g.percent(60) {
			spec.settings[key] = oneOf(g, twinSettings[key]...)
		}
	}
	if spec.compacted() || g.percent(70) {
		maps.Copy(spec.settings, eagerCleaning)
	}
	return spec
}

func (g *generator) defaultPartitions() int {
	n, _ := strconv.Atoi(g.brokerDefaults["num.partitions"])
	return n
}

func (g *generator) newTopicName() (name string, ok bool) {
	if len(g.topics) >= maxTopics {
		return "", false
	}
	g.created++
	return fmt.Sprint("t", g.created), true
}

func (g *generator) createOnBoth() bool {
	name, ok := g.newTopicName()
	if ok {
		g.createAs(name, g.twinSpec())
	}
	return ok
}

func (g *generator) createAs(name string, spec topicSpec) {
	asked := spec.partitions
	if asked < 0 {
		spec.partitions = g.defaultPartitions()
	}
	g.topics[name] = spec
	g.add(func(r *run) {
		configs := map[string]*string{}
		for key, value := range spec.settings {
			configs[key] = &value
		}
		r.change(func(s *site) error {
			_, err := s.client.Admin().CreateTopic(r.ctx, int32(asked), -1, configs, r.name(name))
			if s != r.tidemark && errors.Is(err, kerr.TopicAlreadyExists) {
				return nil // the client has repeated a slow request; the next comparison would show an older topic
			}
			return err
		})
		r.awaitPartitions(name, spec.partitions)
	}, "create %s with %d partitions: %s", name, asked, settingsText(spec.settings))
}

// awaitPartitions waits until both clusters serve a topic, and lets the producers see it afresh.
func (r *run) awaitPartitions(name string, want int) {
	for _, s := range r.bothSites() {
		var got int
		r.await("the partitions of "+name, func() (err error) {
			got, err = s.client.Partitions(r.ctx, r.name(name))
			return err
		})
		if got != want {
			r.cover("DIFFERENCE: " + string(twin.Partitions))
			r.t.Fatalf("WRONG at %s: %s has %d partitions, want %d", s.name, name, got, want)
		}
		r.awaitLeaders(s, r.name(name), want)
		s.closeProducers()
	}
}

func (g *generator) autoCreate() bool {
	if g.brokerDefaults["auto.create.topics.enable"] != "true" {
		return false
	}
	name, ok := g.newTopicName()
	if !ok {
		return false
	}
	partitions := g.defaultPartitions()
	g.topics[name] = topicSpec{partitions: partitions, settings: map[string]string{}}
	g.add(func(r *run) {
		r.change(func(s *site) error { return r.useTopic(s, name) })
		r.awaitPartitions(name, partitions)
	}, "a client creates %s by using it", name)
	return true
}

// useTopic asks for a topic's metadata as a producer does, which creates it if the brokers allow that.
func (r *run) useTopic(s *site, name string) error {
	req := kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(r.name(name))}}}
	resp, err := req.RequestWith(r.ctx, s.client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (g *generator) alterOnBoth() bool {
	name, key := g.anyTopic(), oneOf(g, slices.Sorted(maps.Keys(twinSettings))...)
	spec, value := g.topics[name], oneOf(g, twinSettings[key]...)
	// Compaction would turn the position of recovered records into the values of keys.
	if key == "cleanup.policy" && g.recovers && !spec.compacted() {
		g.avoid(twin.NoLateCompaction)
		return false
	}
	spec.settings = maps.Clone(spec.settings)
	g.topics[name] = spec
	if g.percent(35) {
		delete(spec.settings, key)
		g.add(func(r *run) { r.alterOnBoth(name, key, nil) }, "alter %s: remove %s", name, key)
		return true
	}
	spec.settings[key] = value
	g.add(func(r *run) { r.alterOnBoth(name, key, &value) }, "alter %s: %s=%s", name, key, value)
	return true
}

func setOrRemove(key string, value *string) []kadm.AlterConfig {
	if value == nil {
		return []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: key}}
	}
	return []kadm.AlterConfig{{Name: key, Value: value}}
}

func alterResult(results kadm.AlterConfigsResponses, err error) error {
	if err != nil {
		return err
	}
	return results[0].Err
}

func (r *run) alterOnBoth(name, key string, value *string) {
	r.change(func(s *site) error {
		return alterResult(s.client.Admin().AlterTopicConfigs(r.ctx, setOrRemove(key, value), r.name(name)))
	})
	r.noteSettings(r.name(name))
}

// declareSettings writes the settings that a topic already has, and thereby removes all others, as a topic operator does.
func (g *generator) declareSettings() bool {
	name := g.anyTopic()
	var declared []kadm.AlterConfig
	for key, value := range g.topics[name].settings {
		declared = append(declared, kadm.AlterConfig{Name: key, Value: &value})
	}
	g.add(func(r *run) {
		r.change(func(s *site) error {
			return alterResult(s.client.Admin().AlterTopicConfigsState(r.ctx, declared, r.name(name)))
		})
	}, "write the declared settings of %s with AlterConfigs", name)
	return true
}

func (g *generator) growOnBoth() bool {
	name := g.anyTopic()
	spec := g.topics[name]
	spec.partitions++
	if spec.partitions > maxPartitions {
		return false
	}
	g.topics[name] = spec
	g.add(func(r *run) {
		r.change(func(s *site) error {
			results, err := s.client.Admin().UpdatePartitions(r.ctx, spec.partitions, r.name(name))
			return errors.Join(err, results.Error())
		})
		r.awaitPartitions(name, spec.partitions)
	}, "add a partition to %s", name)
	return true
}

func (r *run) readPartition(s *site, at twin.Place) (p twin.Partition) {
	r.await("read from "+s.name, func() (err error) {
		p, err = twin.ReadPartition(r.ctx, s.client, at.Topic, at.Partition)
		return err
	})
	return p
}

// positions returns the offset on each cluster that lies a percentage into a partition's records, and the record there.
func (r *run) positions(at twin.Place, percent int) (offsets, ends map[*site]int64, landmark twin.ID) {
	offsets, ends = map[*site]int64{}, map[*site]int64{}
	landmark = twin.End
	var landmarks []twin.Record
	for _, s := range r.bothSites() {
		p := r.readPartition(s, at)
		if s == r.twin.site {
			landmarks = r.twin.allowed.Landmarks(p)
		}
		offsets[s], ends[s] = p.End, p.End
		if percent == 100 || len(landmarks) == 0 {
			continue
		}
		next := landmarks[len(landmarks)*percent/100]
		i := slices.IndexFunc(p.Records, func(record twin.Record) bool { return record.ID == next.ID })
		if i < 0 {
			r.cover("DIFFERENCE: " + string(twin.MissingRecords) + " at " + s.name)
			r.t.Fatalf("WRONG at %s: %v lacks the twin's record %v", s.name, at, next)
		}
		offsets[s] = p.Records[i].Offset
		landmark = next.ID
	}
	return offsets, ends, landmark
}

// trimOnBoth also asks for what Kafka rejects on a compacted topic.
func (g *generator) trimOnBoth() bool {
	name, percent := g.anyTopic(), oneOf(g, 50, 100)
	g.add(func(r *run) {
		at := twin.Place{Topic: r.name(name)}
		offsets, _, landmark := r.positions(at, percent)
		deleted := r.both(func(s *site) error {
			results, err := s.client.Admin().DeleteRecords(r.ctx, kadm.Offsets{at.Topic: {0: {Topic: at.Topic, At: offsets[s]}}})
			return errors.Join(err, results.Error())
		})
		if deleted {
			r.twin.allowed.Trimmed(at, landmark)
		}
	}, "delete the first %d%% of %s-0", percent, name)
	return true
}

// purge empties a topic by a short retention, and then puts the setting back.
func (g *generator) purge() bool {
	name := g.anyTopic()
	spec := g.topics[name]
	if policy, set := spec.settings["cleanup.policy"]; set && !strings.Contains(policy, "delete") {
		return false
	}
	var before *string
	if value, set := spec.settings["retention.ms"]; set {
		before = &value
	}
	g.add(func(r *run) {
		r.alterOnBoth(name, "retention.ms", new("1"))
		for _, s := range r.bothSites() {
			for n := range int32(spec.partitions) {
				_, ends, _ := r.positions(twin.Place{Topic: r.name(name), Partition: n}, 100)
				r.awaitStart(s, r.name(name), n, ends[s])
			}
		}
		r.alterOnBoth(name, "retention.ms", before)
		for n := range int32(spec.partitions) {
			r.twin.allowed.Trimmed(twin.Place{Topic: r.name(name), Partition: n}, twin.End)
		}
	}, "empty %s with retention.ms=1, and put that setting back", name)
	return true
}

func (g *generator) deleteOnBoth() bool {
	if len(g.topics) < 2 {
		return false
	}
	g.deleteNamed(g.anyTopic())
	return true
}

func (g *generator) deleteNamed(name string) {
	delete(g.topics, name)
	g.readers = slices.DeleteFunc(g.readers, func(r reader) bool { return r.topic == name })
	if g.sharedTopic == name {
		g.sharedTopic = ""
	}
	g.add(func(r *run) {
		r.change(func(s *site) error {
			s.closeProducers()
			_, err := s.client.Admin().DeleteTopic(r.ctx, r.name(name))
			return err
		})
		r.twin.allowed.Deleted(r.name(name))
	}, "delete %s", name)
}

// recreateOnBoth keeps the settings, because Kafka can give a topic those of its predecessor at a restart.
func (g *generator) recreateOnBoth() bool {
	name := g.anyTopic()
	spec := g.topics[name]
	g.avoid(twin.SameSettings)
	g.deleteNamed(name)
	g.createAs(name, spec)
	g.writeOnBoth(load{topic: name, count: 3, keys: "new", distinct: 3})
	return true
}
