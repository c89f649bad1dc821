package tokafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/wire"
)

// offerAtKafka changes the API versions that Kafka announces to new connections.
func (p *pair) offerAtKafka(change func(*kmsg.ApiVersionsResponseApiKey)) {
	p.front.Lie(wire.KeyApiVersions, func(body []byte) []byte {
		resp := &kmsg.ApiVersionsResponse{Version: 3}
		if resp.ReadFrom(body) != nil {
			return body
		}
		for i := range resp.ApiKeys {
			change(&resp.ApiKeys[i])
		}
		return resp.AppendTo(nil)
	})
}

func TestThePreviewNamesApplicationsThatKafkaWouldReject(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		key, atKafka, here string
		use                func(p *pair)
		want               string
	}{
		"transaction timeout": {"transaction.max.timeout.ms", "120000", "900000",
			func(p *pair) { p.here.initProducer("app") }, "transaction.max.timeout.ms=120000"},
		"long session": {"group.max.session.timeout.ms", "30000", "60000",
			func(p *pair) { p.here.joinClassic("app") }, "group.max.session.timeout.ms=30000"},
		"short session": {"group.min.session.timeout.ms", "60000", "6000",
			func(p *pair) { p.here.joinClassic("app") }, "group.min.session.timeout.ms=60000"},
		"consumer protocol": {want: "group.protocol=consumer", use: func(p *pair) {
			p.here.joinConsumer("app")
			p.offerAtKafka(func(api *kmsg.ApiVersionsResponseApiKey) {
				if api.ApiKey == kmsg.ConsumerGroupDescribe.Int16() {
					api.MaxVersion = -1
				}
			})
		}},
		"old API version": {want: "version 3 of Produce", use: func(p *pair) {
			versions := kversion.Stable()
			versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 3)
			old := p.here.connect(kgo.MaxVersions(versions), kgo.ClientID("app"))
			check(p.t, old.ProduceSync(p.t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
			p.offerAtKafka(func(api *kmsg.ApiVersionsResponseApiKey) {
				if api.ApiKey == kmsg.Produce.Int16() {
					api.MinVersion = 7
				}
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var l layout
			if c.key != "" {
				l = layout{kafka: map[string]string{c.key: c.atKafka}, here: map[string]string{c.key: c.here}}
			}
			inBubble(t, l, func(t *testing.T, p *pair) {
				p.mirrorSmallTopics("orders")
				p.failOver()
				p.here.commit("app", "orders", 1)
				if blockers := p.preview(status.ReturnRequest{}).Blockers; len(blockers) > 0 {
					t.Fatalf("a limit that nobody exceeds blocks the return: %q", blockers)
				}
				c.use(p)
				blockers := p.preview(status.ReturnRequest{}).Blockers
				if len(blockers) != 1 || !strings.Contains(blockers[0], c.want) || !strings.HasSuffix(blockers[0], ": app.") {
					t.Errorf("the blockers are %q, want %q", blockers, c.want)
				}
				accepted := p.preview(status.ReturnRequest{Accept: []string{string(outcome.RejectedClients)}})
				if accepted.Plan == "" {
					t.Errorf("the accepted harm still blocks: %q", accepted.Blockers)
				}
				wantText(t, accepted.Message, c.want)
			})
		})
	}
}

// Kafka would reject that commit behind the fence.
func TestThePreviewChecksTheMetadataOfOffsets(t *testing.T) {
	const key = "offset.metadata.max.bytes"
	inBubble(t, layout{kafka: map[string]string{key: "4"}, here: map[string]string{key: "4096"}}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		commit := func(metadata string) {
			offsets := kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1, Metadata: metadata}}}
			check(t, p.here.admin.CommitAllOffsets(t.Context(), "app", offsets))
		}
		commit("12345")
		wantText(t, p.preview(status.ReturnRequest{}).Blockers, "at least 5, or it rejects the offsets of: app")
		commit("1234")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
	})
}
