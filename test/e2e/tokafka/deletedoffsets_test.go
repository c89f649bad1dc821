package tokafka

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/mirror/mirrorconfig"
)

func TestOffsetsDeletedDuringAStopGoOnceTheGroupCanBeRead(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		for _, topic := range []string{"orders", "unmirrored"} {
			p.kafka.createTopic(topic, 1, nil)
			p.kafka.produce(topic, "a")
			p.kafka.commit("readers", topic, 1)
		}
		spec := mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}, Exclude: "unmirrored"}
		check(t, p.here.Mirrors().Create(t.Context(), spec))
		check(t, p.here.Mirrors().Start(t.Context(), mirror))
		p.awaitMirrored("orders")
		mirroredAt := types.Millis(time.Now().UnixMilli())
		await(t, "the history has the offset", func() bool {
			history, err := p.here.Mirrors().Restores().History(t.Context(), mirror)
			return err == nil && history.To > mirroredAt+2*history.PrecisionMs
		})
		p.here.stop()
		_, err := p.kafka.admin.DeleteOffsets(t.Context(), "readers", kadm.TopicsSet{"orders": {0: {}}})
		check(t, err)
		var denials atomic.Int32
		respondTo(p, kmsg.OffsetFetch, func(r *kmsg.OffsetFetchRequest) kmsg.Response {
			denials.Add(1)
			return rejectGroups(r, kerr.GroupAuthorizationFailed)
		})
		p.here.start()
		await(t, "several rounds were denied", func() bool { return denials.Load() >= 5 })
		p.here.wantOffset("readers", "orders", 1)
		p.endFaults()
		await(t, "the offset is deleted", func() bool { return p.here.committed("readers", "orders") == -1 })
	})
}

func TestOffsetsDeletedWhileTheirCoordinatorHereIsLostGo(t *testing.T) {
	for name, losesKafka := range map[string]bool{"Kafka stays": false, "Kafka is lost too": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, nil)
				p.kafka.produce("orders", "a")
				p.kafka.commit("readers", "orders", 1)
				p.kafka.commit("others", "orders", 1)
				p.startMirror("orders")
				survivors, expire := p.loseCoordinatorOf("readers")
				_, err := p.kafka.admin.DeleteOffsets(t.Context(), "readers", kadm.TopicsSet{"orders": {0: {}}})
				check(t, err)
				var rounds atomic.Int32
				respondTo(p, kmsg.ListGroups, func(*kmsg.ListGroupsRequest) kmsg.Response {
					rounds.Add(1)
					return nil
				})
				await(t, "the other nodes have confirmed the deletion in several rounds", func() bool { return rounds.Load() >= 20 })
				if losesKafka {
					p.silenceKafka()
				}
				expire()
				await(t, "the offset is deleted", func() bool {
					return slices.ContainsFunc(survivors, func(n *node) bool {
						offsets, err := n.Groups().ListCommitted(t.Context(), "readers")
						return err == nil && len(offsets) == 0
					})
				})
			})
		})
	}
}

// loseCoordinatorOf stops the node that coordinates a group. Its registration lasts until expire is called.
func (p *pair) loseCoordinatorOf(group string) (survivors []*node, expire func()) {
	nodes := append(slices.Clone(p.others), p.here)
	await(p.t, "every node has read the group", func() bool {
		return !slices.ContainsFunc(nodes, func(n *node) bool { return n.Mirrors().Rewinds().Progress(mirror).ReadAt == 0 })
	})
	id, err := p.here.Groups().FindCoordinator(p.t.Context(), group)
	check(p.t, err)
	at := slices.IndexFunc(nodes, func(n *node) bool { return n.NodeID() == id })
	lost, lease := nodes[at], nodes[at].LeaseID()
	lost.store.Cut(true)
	_ = lost.Close(p.t.Context()) // it cannot deregister
	return slices.Delete(nodes, at, at+1), func() { lost.store.Store.(*mem.Store).ExpireLease(lease) }
}

func TestAWaitingOffsetDoesNotPassToARecreatedTopic(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.createTopic("unmirrored", 1, nil)
		p.kafka.commit("readers", "unmirrored", 0) // keeps the group listed
		p.kafka.commit("readers", "orders", 26)
		spec := mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}, Exclude: "unmirrored"}
		check(t, p.here.Mirrors().Create(t.Context(), spec))
		check(t, p.here.Mirrors().Start(t.Context(), mirror))
		await(t, "the offset waits for its records", func() bool {
			groups, _ := p.here.Mirrors().Groups(t.Context(), mirror)
			return p.here.hasTopic("orders") && len(groups) > 0
		})
		p.kafka.deleteTopic("orders")
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "new")
		await(t, "the old copy is replaced", func() bool {
			return p.here.hasTopic("orders") && p.here.topicID("orders") == p.kafka.topicID("orders")
		})
		p.awaitMirrored("orders")
		p.failOver()
		p.here.wantOffset("readers", "orders", -1)
	})
}

func rejectGroups(r *kmsg.OffsetFetchRequest, with *kerr.Error) kmsg.Response {
	out := r.ResponseKind().(*kmsg.OffsetFetchResponse)
	out.ErrorCode = with.Code
	for _, g := range r.Groups {
		out.Groups = append(out.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: out.ErrorCode})
	}
	return out
}

func TestOffsetsThatVanishWithoutACoordinatorStay(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a")
		for _, group := range []string{"readers", "nightly job"} {
			p.kafka.commit(group, "orders", 1)
		}
		p.startMirror("orders")
		await(t, "the offset is copied", func() bool { return p.here.committed("nightly job", "orders") == 1 })
		respondTo(p, kmsg.OffsetFetch, func(r *kmsg.OffsetFetchRequest) kmsg.Response {
			return rejectGroups(r, kerr.CoordinatorNotAvailable)
		})
		_, err := p.kafka.admin.DeleteGroups(t.Context(), "nightly job") // as if its partition came back empty
		check(t, err)
		time.Sleep(time.Minute)
		p.endFaults()
		time.Sleep(time.Minute)
		p.here.wantOffset("nightly job", "orders", 1)
		var events []string
		for _, e := range p.here.Mirrors().Events() {
			events = append(events, e.Message)
		}
		wantText(t, events, "--to-source --group='nightly job'")
	})
}
