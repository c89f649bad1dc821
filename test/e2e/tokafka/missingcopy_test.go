package tokafka

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// createAutomatically sends the Metadata request of a producer.
func (b *node) createAutomatically(topic string) {
	b.t.Helper()
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation = true
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	_, err := b.client.SeedBrokers()[0].Request(b.t.Context(), request)
	check(b.t, err)
}

// wantNoCreation requires that a topic is not created automatically, and that CreateTopics fails with a code.
func (b *node) wantNoCreation(topic string, want *kerr.Error) {
	b.t.Helper()
	b.createAutomatically(topic)
	if b.isWritable(topic) {
		b.t.Fatalf("%s was created automatically", topic)
	}
	_, err := b.admin.CreateTopic(b.t.Context(), 1, 1, nil, topic)
	if !errors.Is(err, want) || b.isWritable(topic) {
		b.t.Fatalf("the creation of %s: %v, want %s", topic, err, want.Message)
	}
}

func TestNoClientCreatesAReturnedTopicAtTheStandby(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.DescribeConfigs && p.record().Want == meta.WantRunning}
		})
		p.startReturn(allModes)
		for _, n := range append(p.others, p.here) {
			await(t, "the copy is deleted", func() bool { return !n.hasTopic("rebuilt") })
			n.wantNoCreation("rebuilt", kerr.NotController)
		}
		p.endFaults()
		p.wantReturned()
		p.awaitMirrored("rebuilt")
	})
}

func TestNoClientAddsWritablePartitionsBehindTheFenceOfAReturn(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		lost := p.loseKafkaIn(meta.ReturnRestoring)
		p.startReturn(allModes)
		lost()
		time.Sleep(3 * time.Minute) // in virtual time; changes wait only while the clients may be about to move
		p.here.wantNoCreation("new", kerr.NotController)
		results, err := p.here.admin.CreatePartitions(t.Context(), 1, "continued")
		check(t, err)
		if err := results.Error(); !errors.Is(err, kerr.NotController) {
			t.Errorf("adding a partition: %v", err)
		}
	})
}

func TestNoClientCreatesATopicThatTheMirrorHasNotCopiedYet(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		check(t, p.here.Mirrors().Pause(t.Context(), mirror))
		p.kafka.createTopic("payments", 1, nil)
		p.here.wantNoCreation("payments", kerr.TopicAlreadyExists)

		p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment { return relay.Treatment{Drop: true} })
		p.here.wantNoCreation("payments", kerr.PolicyViolation)
		p.here.wantNoCreation("orders", kerr.TopicAlreadyExists)
	})
}

func TestTheStandbyStillGetsTopicsOfItsOwn(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		spec := mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}, Exclude: "local"}
		check(t, p.here.Mirrors().Create(t.Context(), spec))
		check(t, p.here.Mirrors().Start(t.Context(), mirror))
		p.awaitMirrored("orders")
		await(t, "a drill", func() bool {
			_, err := p.here.Mirrors().Drill(t.Context(), mirror, status.DrillRequest{Drill: "one"})
			return err == nil
		})
		wantAutomatic := func(topic string, want bool) {
			t.Helper()
			p.here.createAutomatically(topic)
			if p.here.isWritable(topic) != want {
				t.Errorf("%s is created automatically: %t, want %t", topic, !want, want)
			}
		}
		wantAutomatic("local", true)
		wantAutomatic("drill.one.output", true)
		wantAutomatic("drill.two.output", false)
		wantAutomatic("scratch", false)
		p.here.wantNoCreation("scratch", kerr.PolicyViolation)
		p.failOver()
		wantAutomatic("later", true)
	})
}

// The manual has a primary create its mirror of the standby long before a switchover or a failback starts that.
func TestAMirrorThatWasNeverStartedReservesNoName(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		check(t, p.here.Mirrors().Create(t.Context(), mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}}))
		p.silenceKafka()
		p.here.createAutomatically("automatic")
		if !p.here.isWritable("automatic") {
			t.Error("the primary creates no topic automatically")
		}
		p.here.createTopic("explicit", 1, nil)
	})
}

func TestNoRestoreTakesTheNameOfATopicThatTheMirrorHasNotCopiedYet(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		restore := status.RestoreRequest{Prefix: "old.", Topics: []string{"orders"}, DryRun: true}
		tryRestore := func() error {
			restore.At = status.TimeText(types.Millis(time.Now().Add(-time.Minute).UnixMilli()))
			_, err := p.here.Mirrors().Restores().Restore(t.Context(), mirror, restore)
			return err
		}
		await(t, "the history allows a restore", func() bool { return tryRestore() == nil })
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.DescribeConfigs}
		})
		p.kafka.createTopic("old.orders", 1, nil)
		await(t, "the restore is rejected", func() bool { return tryRestore() != nil })
		wantText(t, []string{tryRestore().Error()}, "old.orders exists at a mirror's source")
	})
}
