package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

const day, year = "86400000", "31536000000"

// setDefault changes a config of the listed brokers, or else of the cluster.
func (b *node) setDefault(key, value string, brokers ...int32) {
	b.t.Helper()
	results, err := b.admin.AlterBrokerConfigs(b.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, brokers...)
	check(b.t, err)
	check(b.t, results[0].Err)
}

// stayWithADefault changes the default retention after a failover, and another default before it.
func (p *pair) stayWithADefault(retention string) {
	p.kafka.createTopic("plain", 1, nil)
	p.kafka.createTopic("own", 1, week)
	p.here.setDefault("log.cleaner.min.cleanable.ratio", "0.3")
	p.startMirror("plain", "own")
	p.failOver()
	p.kafka.createTopic("other", 1, nil)
	p.here.setDefault("log.retention.ms", retention)
	p.here.createTopic("created", 1, nil)
}

// wantRetention requires Kafka's default, and the value on the topics that have none of their own here.
func (p *pair) wantRetention(asDefault, onTopics string) {
	p.t.Helper()
	p.awaitEnd(meta.ReturnDone, "")
	defaults := metadata.BrokerConfigs(p.kafka.Image(), types.NoBroker)
	if defaults["log.retention.ms"] != asDefault || defaults["log.cleaner.min.cleanable.ratio"] != "" {
		p.t.Errorf("Kafka has the defaults %v, want only a retention of %q", defaults, asDefault)
	}
	for topic, want := range map[string]string{"plain": onTopics, "created": onTopics, "own": week["retention.ms"]} {
		if got := p.kafka.settingsOf(topic)["retention.ms"]; got != want {
			p.t.Errorf("%s has retention.ms=%q, want %q", topic, got, want)
		}
	}
}

func isForBrokers(r alteredResource, c alteredConfig) bool {
	return r.ResourceType == kmsg.ConfigResourceTypeBroker && c.Name == "log.retention.ms"
}

func TestAChangedDefaultBecomesKafkas(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithADefault(year)
		wantText(t, p.preview(status.ReturnRequest{}).Message, "log.retention.ms="+year)
		wait := p.loseKafkaAfter(kmsg.IncrementalAlterConfigs)
		p.startReturn(status.ReturnRequest{})
		wait()
		p.restartStandby()
		p.wantRetention(year, "")
	})
}

func TestAChangedDefaultGoesToTheTopicsOtherwise(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*pair){
		"not carried": func(p *pair) { p.startReturn(status.ReturnRequest{NoCarry: true}) },
		"denied": func(p *pair) {
			p.rejectSettings(kerr.ClusterAuthorizationFailed, isForBrokers)
			p.startReturn(withChanges)
		},
		"rejected after the preview": func(p *pair) {
			p.startReturn(withChanges)
			p.rejectSettings(kerr.PolicyViolation, isForBrokers)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(_ *testing.T, p *pair) {
				p.stayWithADefault(year)
				start(p)
				p.wantRetention("", year)
			})
		})
	}
}

func TestAShorterDefaultSparesKafkasOtherTopics(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.stayWithADefault(day)
		p.startReturn(withChanges)
		p.wantRetention("", day)
	})
}

func TestADefaultOfEveryBrokerBecomesKafkas(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.stayWithADefault(day)
		p.here.setDefault("log.retention.ms", year, p.here.id())
		p.startReturn(withChanges)
		p.wantRetention(year, "")
	})
}

func TestADefaultReplacesABrokersOwnValueUnlessThatKeepsMore(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ own, asDefault, onTopics, left string }{{day, year, "", ""}, {"-1", "", year, "-1"}} {
		t.Run(c.own, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithADefault(year)
				p.kafka.setDefault("log.retention.ms", c.own, p.kafka.id())
				p.startReturn(withChanges)
				p.wantRetention(c.asDefault, c.onTopics)
				own := metadata.BrokerConfigs(p.kafka.Image(), types.BrokerID(p.kafka.id()))
				if own["log.retention.ms"] != c.left {
					t.Errorf("Kafka's broker has %v, want a retention of %q", own, c.left)
				}
			})
		})
	}
}

func (b *node) id() int32 {
	brokers, err := b.admin.ListBrokers(b.t.Context())
	check(b.t, err)
	return brokers[0].NodeID
}

func TestADefaultThatKafkaRaisesAfterThePreviewStays(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.stayWithADefault(year)
		p.startReturn(withChanges)
		p.kafka.setDefault("log.retention.ms", "-1")
		p.wantRetention("-1", year)
	})
}

func TestASlowBrokersDefaultsDoNotBecomeTopicSettings(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.setDefault("log.retention.ms", "-1")
		p.kafka.createTopic("plain", 1, nil)
		recovered := make(chan struct{})
		p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			if key != kmsg.DescribeConfigs {
				return relay.Treatment{}
			}
			request, err := decode()
			if err == nil && request.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceType == kmsg.ConfigResourceTypeBroker {
				select {
				case <-time.After(7 * time.Second): // the broker's delay, in virtual time
				case <-recovered:
				}
			}
			return relay.Treatment{}
		})
		p.startMirror("plain")
		close(recovered)
		if own, has := p.here.settingsOf("plain")["retention.ms"]; has {
			t.Errorf("the topic has its own retention.ms=%s", own)
		}
	})
}
