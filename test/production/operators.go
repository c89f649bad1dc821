//go:build kafka

package production

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/kclient"
)

// declaredTopic is a topic that the test has created, as opposed to an application.
type declaredTopic struct {
	partitions int32
	configs    map[string]*string
}

// startPlatform starts what the platform does by itself. Each task repeats what fails, because Kafka may be down.
func (s *Site) startPlatform() {
	p := s.Platform
	if p == nil {
		return
	}
	declared := maps.Clone(s.declared)
	if p.OwnTopic != "" {
		s.CreateTopic(p.OwnTopic, 1, nil)
		delete(s.declared, p.OwnTopic)
		options := []kgo.Opt{kgo.ConsumeTopics(p.OwnTopic)}
		if p.OwnGroup != "" {
			options = append(options, kgo.ConsumerGroup(p.OwnGroup))
		}
		client := kclient.New(s.t, s.Kafka.AdminBootstrap(), options...)
		s.repeat(time.Second, func(ctx context.Context) {
			client.TryProduce(s.t.Context(), &kgo.Record{Topic: p.OwnTopic, Value: []byte("alive")}, nil)
			client.PollFetches(ctx)
		})
	}
	if p.ReconcileEvery == 0 {
		return
	}
	for name, topic := range declared {
		s.reconcileTopic(s.t.Context(), name, topic)
	}
	s.repeat(p.ReconcileEvery, func(ctx context.Context) {
		s.deleteUndeclaredACLs(ctx)
		s.topicOperator.Lock()
		defer s.topicOperator.Unlock()
		for name, topic := range declared {
			if !s.topicOperatorPaused {
				s.reconcileTopic(ctx, name, topic)
			}
		}
	})
}

// PauseTopicOperator stands for the annotation strimzi.io/pause-reconciliation on every topic.
func (s *Site) PauseTopicOperator(paused bool) {
	s.topicOperator.Lock()
	defer s.topicOperator.Unlock()
	s.topicOperatorPaused = paused
}

// repeat runs a task until the test ends. Each run may take one interval.
func (s *Site) repeat(interval time.Duration, task func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() {
		for s.t.Context().Err() == nil {
			ctx, cancel := context.WithTimeout(s.t.Context(), interval)
			task(ctx)
			<-ctx.Done()
			cancel()
		}
	})
	s.t.Cleanup(running.Wait)
}

// reconcileTopic creates a missing topic, sets its declared settings and deletes all others.
func (s *Site) reconcileTopic(ctx context.Context, name string, topic declaredTopic) {
	now, err := s.TopicSettings(name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		_, _ = s.admin.CreateTopic(ctx, topic.partitions, int16(s.brokers()), topic.configs, name)
	}
	var changes []kadm.AlterConfig
	for key := range now {
		if topic.configs[key] == nil {
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
		}
	}
	for key, value := range topic.configs {
		if now[key] != *value {
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: value})
		}
	}
	if err == nil && len(changes) > 0 {
		s.t.Logf("the topic operator reverts %d settings of %s", len(changes), name)
		_, _ = s.admin.AlterTopicConfigs(ctx, changes, name)
	}
}

// deleteUndeclaredACLs deletes those of everyone, such as a fence's, and of Admin.
func (s *Site) deleteUndeclaredACLs(ctx context.Context) {
	undeclared := []string{"User:*", "User:" + string(Admin)}
	_, _ = s.admin.DeleteACLs(ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().
		Allow(undeclared...).AllowHosts().Deny(undeclared...).DenyHosts())
}

// TopicSettings returns the settings that a topic has of its own at Kafka.
func (s *Site) TopicSettings(topic string) (map[string]string, error) {
	described, err := s.admin.DescribeTopicConfigs(s.t.Context(), topic)
	settings := map[string]string{}
	for _, d := range described {
		err = errors.Join(err, d.Err)
		for _, c := range d.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				settings[c.Key] = c.MaybeValue()
			}
		}
	}
	return settings, err
}
