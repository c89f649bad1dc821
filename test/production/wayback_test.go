//go:build kafka

package production_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
	"tidemark/test/production"
)

// TestWayBack crashes Kafka with an unmirrored tail, fails over, and returns by the printed commands while Streams runs.
func TestWayBack(t *testing.T) {
	tier.Long(t)
	for _, c := range []wayBack{
		{name: "same-kafka", source: production.SelfManaged(), groups: 2000},
		{name: "truncated", source: production.SelfManaged(), truncates: true},
		{name: "same-msk-node-down", source: production.MSK(), nodeDown: true},
		{name: "new-msk", source: production.MSK(), replacement: production.MSK()},
		{name: "new-strimzi", source: production.Strimzi(), replacement: production.Strimzi()},
		// As a source, Confluent Cloud hides the offset commits that a consistent failover needs.
		{name: "new-confluent-cloud", source: production.SelfManaged(), replacement: production.ConfluentCloud()},
	} {
		t.Run(c.name, c.run)
	}
}

type wayBack struct {
	name string
	// replacement is nil if the source comes back.
	source, replacement *production.Platform
	groups              int
	nodeDown            bool
	// truncates removes the tail from Kafka's files before the return.
	truncates bool
}

func (c wayBack) run(t *testing.T) {
	profile := chosenProfile(t)
	profile.Platform = c.source
	profile.Age.IdleGroups = max(profile.Age.IdleGroups, c.groups)
	s := production.Start(t, profile)
	awaitProducers(t, s)
	settings := declaredSettings(t, s)
	s.CrashWithTail()
	if c.nodeDown {
		s.Nodes[2].Kill()
	}
	o := operator{t, s}
	o.mustRun(o.awaitAdvice("mirror failover") + " --yes")
	input := inputOf(t, s, s.Standby())
	s.StartApplications(s.Standby())

	advice := `mirror return \S+ --to`
	if c.replacement != nil {
		s = s.ReplaceKafka(c.replacement)
		o.site = s
	} else {
		s.RestartKafka()
		mirrored := len(input)
		input, advice = inputOf(t, s, s.Kafka.Bootstrap()), `mirror return \S+ --dry-run`
		if len(input) <= mirrored {
			t.Fatalf("Kafka has no tail: it has %d input records, and the standby had %d", len(input), mirrored)
		}
	}
	if c.truncates {
		ids := topicIDs(t, s, s.Kafka.Bootstrap())
		defer func() {
			if !t.Failed() && !maps.Equal(topicIDs(t, s, s.Kafka.Bootstrap()), ids) {
				t.Error("the return has deleted or recreated a topic")
			}
		}()
		o.truncateKafka()
	}
	s.AwaitOutput(s.Standby())
	unread := unreadByIdleGroups(t, s, s.Standby())
	result := o.carryOut(o.preview(o.awaitAdvice(advice)), func() {
		s.AwaitOutput(s.Standby()) // Streams has outlived the copy
		s.StopInput()
		maps.Copy(input, inputOf(t, s, s.Standby()))
		s.KillApplications()
	})
	if replay := printed(result, `vault replay --return \S+ --bootstrap`); replay != "" {
		o.mustRun(replay + " --yes")
	}

	kafka := s.Kafka.Bootstrap()
	if got := inputOf(t, s, kafka); !maps.Equal(got, input) {
		t.Errorf("Kafka has %d input records, which are not the %d of both clusters", len(got), len(input))
	}
	if got := unreadByIdleGroups(t, s, kafka); !slices.Equal(got, unread) {
		t.Errorf("the idle groups have %v records to read, and had %v", got, unread)
	}
	if got := declaredSettings(t, s); !maps.Equal(got, settings) {
		t.Errorf("the topics' settings are %v, and were %v", got, settings)
	}
	s.StartApplications(kafka)
	s.AwaitOutput(kafka)
	t.Logf("Streams counted %d records exactly", s.RequireExact(kafka))
	s.KillApplications()
	o.mustRun(printed(result, "mirror wait"))
}

func topicIDs(t *testing.T, s *production.Site, bootstrap string) map[string]kadm.TopicID {
	topics, err := kadm.NewClient(s.Client(bootstrap)).ListTopics(t.Context())
	must.NoError(t, err)
	ids := map[string]kadm.TopicID{}
	for name, topic := range topics {
		ids[name] = topic.ID
	}
	return ids
}

// inputOf returns the input of Streams, in which no record may appear twice.
func inputOf(t *testing.T, s *production.Site, bootstrap string) map[string]bool {
	input, options := map[string]bool{}, s.ClientOptions(production.App)
	for _, r := range streams.CommittedRecords(t.Context(), t, bootstrap, production.Streams.Input, options...) {
		id := fmt.Sprintf("%s=%s in partition %d at %d", r.Key, r.Value, r.Partition, r.Timestamp.UnixMilli())
		if input[id] {
			t.Errorf("the input has %s twice", id)
		}
		input[id] = true
	}
	return input
}

// unreadByIdleGroups counts the changelog's records at or after each group's offsets, which a return may translate.
func unreadByIdleGroups(t *testing.T, s *production.Site, bootstrap string) []int {
	records := streams.CommittedRecords(t.Context(), t, bootstrap, production.Changelog, s.ClientOptions(production.App)...)
	admin, unread := kadm.NewClient(s.Client(bootstrap)), make([]int, s.Age.IdleGroups)
	for i := range unread {
		group, _ := production.IdleGroup(i)
		offsets, err := admin.FetchOffsets(t.Context(), group)
		must.NoError(t, err)
		for _, r := range records {
			if o, committed := offsets.Lookup(r.Topic, r.Partition); committed && r.Offset >= o.At {
				unread[i]++
			}
		}
	}
	return unread
}

func declaredSettings(t *testing.T, s *production.Site) map[string]string {
	all := map[string]string{}
	for _, topic := range []string{
		production.Events, production.Changelog, production.Bulk, production.Streams.Input, production.Streams.Output,
	} {
		settings, err := s.TopicSettings(topic)
		must.NoError(t, err)
		all[topic] = fmt.Sprint(settings)
	}
	return all
}
