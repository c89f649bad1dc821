package tokafka

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

const (
	newAddress     = "127.0.0.1:9095"
	newBehindRelay = "127.0.0.1:9096"
)

var toNewCluster = status.ReturnRequest{To: []string{newAddress}}

// loseKafka fails over with one topic, and starts another Kafka.
func (p *pair) loseKafka(settings map[string]string) {
	p.kafka.createTopic("orders", 1, nil)
	p.startMirror("orders")
	p.failOver()
	p.front.Point("127.0.0.1:1") // nothing in the network has that address
	p.startKafka(newAddress, newBehindRelay, settings)
}

func (b *node) addUser(name string, mechanisms ...kadm.ScramMechanism) {
	b.t.Helper()
	for _, mechanism := range mechanisms {
		results, err := b.admin.AlterUserSCRAMs(b.t.Context(), nil,
			[]kadm.UpsertSCRAM{{User: name, Mechanism: mechanism, Iterations: 4096, Password: "secret"}})
		check(b.t, err)
		check(b.t, results.Error())
	}
}

func TestANewKafkaNeedsOnlyTheCredentialsThatItAccepts(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.here.addUser("present", kadm.ScramSha256, kadm.ScramSha512)
		p.here.addUser("missing", kadm.ScramSha256, kadm.ScramSha512)
		p.loseKafka(map[string]string{"sasl.enabled.mechanisms": meta.ScramSHA512})
		p.here.addUser("carried", kadm.ScramSha256, kadm.ScramSha512)
		p.kafka.addUser("present", kadm.ScramSha512)
		users := p.preview(toNewCluster).Users
		if len(users) != 1 || users[0].Name != "missing" || !slices.Equal(users[0].Mechanisms, []string{meta.ScramSHA512}) {
			t.Errorf("the preview asks for %+v", users)
		}
	})
}

// The watch of the old cluster has not seen the tail yet, and saves nothing during a return.
func TestAMigrationSavesTheOldClustersTail(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.startMirror("orders")
		p.failOver()
		old := p.kafka
		p.startKafka(newAddress, newBehindRelay, nil)
		old.produce("orders", "tail")
		p.startReturn(status.ReturnRequest{To: toNewCluster.To, SkipFence: true})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantWaiting(1)
	})
}

func TestADeclaredMirrorGetsAdviceOnItsConfiguration(t *testing.T) {
	declared := map[string]string{"mirrors.standby.source": kafkaAddress}
	inBubble(t, layout{here: declared}, func(t *testing.T, p *pair) {
		p.loseKafka(nil)
		p.startReturn(toNewCluster)
		notes := p.awaitEnd(meta.ReturnDone, "").Notes
		wantText(t, notes, "mirrors.standby.source="+newAddress)
		if strings.Contains(strings.Join(notes, " "), "tidemark standby") {
			t.Errorf("the result advises on a command that is not in use: %q", notes)
		}
	})
}

func TestANewKafkaGetsTheSourcesDefaultsUnlessItHasOtherTopics(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ otherTopic, asDefault, onTopic string }{
		{"never", year, ""}, {"before", "", year}, {"during", "", year},
	} {
		t.Run(c.otherTopic, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.kafka.setDefault("log.retention.ms", year)
				p.loseKafka(nil)
				if c.otherTopic == "before" {
					p.kafka.createTopic("other", 1, nil)
				}
				p.startReturn(toNewCluster)
				if c.otherTopic == "during" {
					p.kafka.createTopic("other", 1, nil)
				}
				p.awaitEnd(meta.ReturnDone, "")
				asDefault := metadata.BrokerConfigs(p.kafka.Image(), types.NoBroker)["log.retention.ms"]
				onTopic := p.kafka.settingsOf("orders")["retention.ms"]
				if asDefault != c.asDefault || onTopic != c.onTopic {
					t.Errorf("Kafka's default is %q and the topic's setting %q, want %q and %q", asDefault, onTopic, c.asDefault, c.onTopic)
				}
			})
		})
	}
}
