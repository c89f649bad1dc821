//go:build kafka

package scenarios

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/test/scenarios/judge"
)

const (
	maxTopics     = 3
	maxPartitions = 3

	tightRetentionMs     = "3000"
	tightRetentionBytes  = "80000"
	roomyRetentionBytes  = "50000000"
	shortDeleteRetention = "300"
	smallMessageLimit    = "20000"
)

// eagerCleaning lets retention and compaction reach a record as soon as a later one is written.
var eagerCleaning = map[string]string{"segment.ms": "100", "min.cleanable.dirty.ratio": "0"}

type topicSpec struct {
	partitions int
	settings   map[string]string
}

func (t topicSpec) compacted() bool { return strings.Contains(t.settings["cleanup.policy"], "compact") }

// settingChoices lists each setting's values, and the percentage of new topics that have it.
var settingChoices = []struct {
	key     string
	percent int
	values  []string
}{
	{"cleanup.policy", 90, []string{"delete", "compact", "compact", "compact", "compact,delete", "compact,delete", "compact,delete", ""}},
	{"delete.retention.ms", 60, []string{shortDeleteRetention, shortDeleteRetention, shortDeleteRetention, "3600000"}},
	{"retention.ms", 35, []string{"-1", tightRetentionMs, "86400000"}},
	{"retention.bytes", 35, []string{tightRetentionBytes, tightRetentionBytes, roomyRetentionBytes}},
	{"message.timestamp.type", 30, []string{"LogAppendTime", "LogAppendTime", "CreateTime"}},
	{"max.message.bytes", 15, []string{smallMessageLimit, "3000000"}},
	{"compression.type", 10, []string{"gzip", "uncompressed"}},
	{"message.timestamp.before.max.ms", 10, []string{"3600000"}},
}

func settingsText(settings map[string]string) string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		list = append(list, key+"="+settings[key])
	}
	return strings.Join(list, " ")
}

func (g *generator) topicSpec() topicSpec {
	spec := topicSpec{partitions: oneOf(g, 1, 1, 2), settings: map[string]string{}}
	for _, c := range settingChoices {
		if g.percent(c.percent) {
			spec.settings[c.key] = g.allowed(c.key, oneOf(g, c.values...))
		}
	}
	return spec
}

func (g *generator) createTopic() bool {
	if len(g.topics)+len(g.kept) >= maxTopics {
		return false
	}
	g.created++
	name, spec := fmt.Sprint("t", g.created), g.topicSpec()
	g.topics[name] = spec
	g.add(func(r *run) { r.createTopic(r.target, name, spec) }, "create %s with %d partitions: %s", name, spec.partitions, settingsText(spec.settings))
	return true
}

func (g *generator) alterTopic() bool {
	name, c := g.anyTopic(), oneOf(g, settingChoices...)
	if g.percent(40) {
		c = settingChoices[0]
	}
	value := g.allowed(c.key, oneOf(g, c.values...))
	if _, set := g.topics[name].settings[c.key]; set && g.percent(25) {
		g.alter(name, c.key, nil)
	} else {
		g.alter(name, c.key, &value)
	}
	return true
}

// alter sets a topic setting, or removes it if value is nil.
func (g *generator) alter(name, key string, value *string) {
	spec, text := g.topics[name], "remove "+key
	spec.settings = maps.Clone(spec.settings)
	if delete(spec.settings, key); value != nil {
		spec.settings[key], text = *value, key+"="+*value
	}
	g.topics[name] = spec
	g.add(func(r *run) { r.alterTopic(r.name(name), key, value) }, "alter %s: %s", name, text)
}

// boundedChangelog gives a topic compaction and a size limit, and updates that compaction keeps below it.
func (g *generator) boundedChangelog() {
	name := g.anyTopic()
	if g.topics[name].settings["max.message.bytes"] == smallMessageLimit {
		return
	}
	for _, setting := range [][2]string{{"cleanup.policy", "compact,delete"}, {"retention.bytes", tightRetentionBytes}} {
		if g.topics[name].settings[setting[0]] != setting[1] {
			g.alter(name, setting[0], &setting[1])
		}
	}
	g.write(load{topic: name, count: 5, keys: "c", distinct: 5})
	g.write(load{topic: name, count: manyUpdates, keys: "u", distinct: 3})
}

func (g *generator) addPartition() bool {
	name := g.anyTopic()
	spec := g.topics[name]
	if spec.partitions++; spec.partitions > maxPartitions {
		return false
	}
	g.topics[name] = spec
	g.add(func(r *run) {
		results, err := r.target.client.Admin().UpdatePartitions(r.ctx, spec.partitions, r.name(name))
		r.must(err, results.Error())
		r.awaitLeaders(r.target, r.name(name), spec.partitions)
		r.awaitProducersSee(r.target, r.name(name), spec.partitions)
		r.target.ledger[r.name(name)].Grow(spec.partitions)
		r.cover("event: partition added")
	}, "add a partition to %s", name)
	return true
}

func (g *generator) deleteRecords() bool { return g.deleteRecordsOf(g.anyTopic()) }

func (g *generator) deleteRecordsOf(name string) bool {
	percent := oneOf(g, 30, 70, 100)
	if policy, set := g.topics[name].settings["cleanup.policy"]; set && !strings.Contains(policy, "delete") {
		return false
	}
	g.add(func(r *run) {
		topic := r.name(name)
		p := r.target.ledger[topic].Partitions[0]
		offset := p.StableEnd() * int64(percent) / 100
		results, err := r.target.client.Admin().DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
		r.must(err, results.Error())
		p.DeleteBefore(offset)
		r.coverIf(offset > 0, "event: DeleteRecords")
	}, "delete the first %d%% of %s-0", percent, name)
	return true
}

func (r *run) createTopic(s *site, name string, spec topicSpec) {
	name, settings := r.name(name), maps.Clone(eagerCleaning)
	maps.Copy(settings, spec.settings)
	configs := map[string]*string{}
	for key, value := range settings {
		configs[key] = &value
	}
	_, err := s.client.Admin().CreateTopic(r.ctx, int32(spec.partitions), 1, configs, name)
	r.must(err)
	r.awaitLeaders(s, name, spec.partitions)
	s.ledger[name] = judge.NewTopic(spec.partitions, nil)
	r.awaitSettings(s, name, func(got map[string]string) error { return (&judge.Topic{Settings: settings}).CheckSettings(got) })
}

// recreateTopic deletes a topic at Kafka, creates it again and writes to it. At its next start Kafka would give the
// new topic the deleted one's settings, unless each has been set and removed on the new one.
func (r *run) recreateTopic(name string, spec topicSpec) {
	topic := r.name(name)
	r.awaitReady()
	old := r.source.ledger[topic]
	r.deleteTopic(r.source, topic)
	r.createTopic(r.source, name, spec)
	r.source.ledger[topic].InheritReaders(old)
	for _, op := range []kadm.IncrementalOp{kadm.SetConfig, kadm.DeleteConfig} {
		var changes []kadm.AlterConfig
		for _, c := range settingChoices {
			if _, own := spec.settings[c.key]; !own {
				changes = append(changes, kadm.AlterConfig{Op: op, Name: c.key, Value: new(r.source.ledger[topic].Settings[c.key])})
			}
		}
		results, err := r.source.client.Admin().AlterTopicConfigs(r.ctx, changes, topic)
		r.must(err)
		r.must(results[0].Err)
	}
	r.write(r.source, producerID{library: franzGo}, load{topic: name, count: 3, keys: "a", distinct: 3})
}

func (r *run) awaitLeaders(s *site, topic string, partitions int) {
	r.await(topic+" has leaders", func() (err error) {
		for n := range int32(partitions) {
			_, failed := s.client.Start(r.ctx, topic, n)
			err = cmp.Or(err, failed)
		}
		return err
	})
}

// alterTopic sets a topic setting, or removes it if value is nil.
func (r *run) alterTopic(topic, key string, value *string) {
	s, change := r.target, kadm.AlterConfig{Name: key, Value: value}
	if value == nil {
		change.Op = kadm.DeleteConfig
	}
	before := s.ledger[topic].Settings[key]
	results, err := s.client.Admin().AlterTopicConfigs(r.ctx, []kadm.AlterConfig{change}, topic)
	r.must(err)
	r.must(results[0].Err)
	r.awaitSettings(s, topic, func(got map[string]string) error {
		if value != nil {
			return errorUnless(judge.SameSetting(got[key], *value), "%s is %q", key, got[key])
		}
		described, err := s.client.Admin().DescribeTopicConfigs(r.ctx, topic)
		return cmp.Or(err, errorUnless(err == nil && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
			return c.Key == key && c.Source.String() != "DYNAMIC_TOPIC_CONFIG" && c.MaybeValue() == got[key]
		}), "%s is still set", key))
	})
	r.coverIf(key == "cleanup.policy" && s.ledger[topic].Settings[key] != before, "setting: policy changed")
}

// awaitSettings waits until a change is in force, and puts the resulting settings in the ledger.
func (r *run) awaitSettings(s *site, topic string, changed func(got map[string]string) error) {
	var got map[string]string
	r.await("the settings of "+topic, func() (err error) {
		got, err = s.client.Settings(r.ctx, topic)
		return cmp.Or(err, changed(got))
	})
	t := s.ledger[topic]
	t.Configure(got, time.Now())
	r.cover("setting: cleanup.policy=" + got["cleanup.policy"])
	r.cover("setting: " + got["message.timestamp.type"])
	r.coverIf(t.HasPolicy("delete") && got["retention.ms"] == tightRetentionMs, "setting: tight retention.ms")
	r.coverIf(t.HasPolicy("delete") && got["retention.bytes"] == tightRetentionBytes, "setting: tight retention.bytes")
	r.coverIf(expiresTombstones(t), "setting: short delete.retention.ms")
}

func expiresTombstones(t *judge.Topic) bool {
	return t.HasPolicy("compact") && t.Settings["delete.retention.ms"] == shortDeleteRetention
}

func (r *run) deleteTopic(s *site, topic string) {
	_, err := s.client.Admin().DeleteTopic(r.ctx, topic)
	r.must(err)
	delete(s.ledger, topic)
	s.closeProducers() // they may know the topic's id
	if s == r.source {
		r.await(topic+" is gone", func() error {
			_, err := s.client.Partitions(r.ctx, topic)
			return errorUnless(errors.Is(err, kerr.UnknownTopicOrPartition), "metadata: %v", err)
		})
	}
}
