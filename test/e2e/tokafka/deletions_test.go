package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/status"
)

var withChanges = status.ReturnRequest{Carry: []string{meta.CarryChanges}}

// stayWithDeletions fails over, and deletes records, a topic and a group.
func (p *pair) stayWithDeletions() {
	for _, topic := range []string{"orders", "gone"} {
		p.kafka.createTopic(topic, 1, nil)
		p.kafka.produce(topic, "a", "b", "c")
	}
	p.kafka.commit("readers", "orders", 1)
	p.startMirror("orders", "gone")
	p.failOver()
	p.here.produce("orders", "d")
	p.here.deleteRecords("orders", 2)
	p.here.deleteTopic("gone")
	_, err := p.here.admin.DeleteGroup(p.t.Context(), "readers")
	check(p.t, err)
}

func (p *pair) wantDeleted() {
	p.t.Helper()
	p.awaitEnd(meta.ReturnDone, "")
	p.kafka.wantRecords("orders", "c", "d")
	p.kafka.wantOffset("readers", "orders", -1)
	if p.kafka.hasTopic("gone") {
		p.t.Error("Kafka keeps the deleted topic")
	}
	entries, err := p.here.Vault().List()
	check(p.t, err)
	for _, e := range entries {
		if e.Topic == "gone" && e.Records == 3 && e.IsProtected() {
			return
		}
	}
	p.t.Error("the vault lacks the deleted topic's records")
}

func TestDeletionsSurviveARestart(t *testing.T) {
	t.Parallel()
	for _, request := range []kmsg.Key{kmsg.DeleteRecords, kmsg.DeleteTopics, kmsg.DeleteGroups} {
		t.Run(request.Name(), func(t *testing.T) {
			inBubble(t, layout{}, func(_ *testing.T, p *pair) {
				p.stayWithDeletions()
				wait := p.loseKafkaAfter(request)
				p.startReturn(withChanges)
				wait()
				p.restartStandby()
				p.wantDeleted()
			})
		})
	}
}

func TestARepeatedDeletionSparesATopicsSuccessor(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.stayWithDeletions()
		wait := p.loseKafkaAfter(kmsg.DeleteTopics)
		p.startReturn(withChanges)
		wait()
		p.kafka.createTopic("gone", 1, nil)
		p.kafka.produce("gone", "x", "y", "z")
		p.restartStandby()
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("gone", "x", "y", "z")
	})
}

func TestAnAbortedReturnDeletesNothing(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithDeletions()
		wait := p.loseKafkaIn(meta.ReturnDraining)
		p.startReturn(withChanges)
		wait()
		check(t, p.abortReturn(false))
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		p.kafka.wantRecords("orders", "a", "b", "c", "d")
		p.kafka.wantRecords("gone", "a", "b", "c")
		p.kafka.wantOffset("readers", "orders", 1)
		p.startReturn(withChanges)
		p.wantDeleted()
	})
}

func TestAMissingGrantBlocksDeletions(t *testing.T) {
	open := map[string]string{"authorizer": "acl", "allow.everyone.if.no.acl.found": "true"}
	inBubble(t, layout{kafka: open}, func(t *testing.T, p *pair) {
		p.stayWithDeletions()
		everyone := kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "*", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		butDeletions := everyone
		butDeletions.Operation, butDeletions.PermissionType = kmsg.ACLOperationDelete, kmsg.ACLPermissionTypeDeny
		request := &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{everyone, butDeletions}}
		_, err := request.RequestWith(t.Context(), p.kafka.client)
		check(t, err)
		wantText(t, p.preview(withChanges).Blockers, "lacks DELETE on topics: gone, orders")
	})
}

func TestAGrantThatIsRevokedBeforeTheDeletions(t *testing.T) {
	halted := func(p *pair) {
		p.stayWithDeletions()
		p.startReturn(withChanges)
		respondTo(p, kmsg.DeleteTopics, func(r *kmsg.DeleteTopicsRequest) kmsg.Response {
			response := r.ResponseKind().(*kmsg.DeleteTopicsResponse)
			response.Topics = []kmsg.DeleteTopicsResponseTopic{
				{TopicID: r.Topics[0].TopicID, ErrorCode: kerr.TopicAuthorizationFailed.Code},
			}
			return response
		})
		p.awaitEnd(meta.ReturnRestoring, meta.HaltRefused)
	}
	t.Parallel()
	t.Run("granted again", func(t *testing.T) {
		inBubble(t, layout{}, func(_ *testing.T, p *pair) {
			halted(p)
			p.endFaults()
			p.startReturn(withChanges)
			p.wantDeleted()
		})
	})
	t.Run("accepted", func(t *testing.T) {
		inBubble(t, layout{}, func(t *testing.T, p *pair) {
			halted(p)
			p.startReturn(status.ReturnRequest{Accept: []string{"mismatch"}})
			wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "KEEPS some of what was deleted")
			p.kafka.wantRecords("gone", "a", "b", "c")
			p.kafka.wantRecords("orders", "c", "d")
		})
	})
}

func TestDeletionsAtTheSizeLimit(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		limited := map[string]string{"retention.bytes": "100"}
		p.kafka.createTopic("orders", 1, limited)
		p.kafka.produce("orders", "a", "b", "c")
		p.startMirror("orders")
		p.failOver()
		p.here.produce("orders", "d", "e")
		p.here.deleteRecords("orders", 2)
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "c", "d", "e")
	})
}

func TestOrdinaryRetentionDoesNotMakeTheTailObsolete(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"log.retention.check.interval.ms": "1000"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.failOver()
		p.kafka.produceAt("orders", "tail", time.Now().Add(-time.Hour))
		p.here.produceAt("orders", "backfilled", time.Now().Add(-30*24*time.Hour))
		await(t, "retention deletes the old record", func() bool {
			starts, err := p.here.admin.ListStartOffsets(t.Context(), "orders")
			return err == nil && starts["orders"][0].Offset > 0
		})
		request := withChanges
		request.Append = []string{"orders"}
		p.startReturn(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "tail")
	})
}

func (b *node) produceAt(topic, value string, at time.Time) {
	b.t.Helper()
	record := &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value), Timestamp: at}
	check(b.t, b.client.ProduceSync(b.t.Context(), record).FirstErr())
}

func TestWhatAShorterRetentionHasDeletedGoesAtKafkaToo(t *testing.T) {
	t.Parallel()
	for name, setRetention := range map[string]func(*node, string){
		"of the topic":   func(b *node, value string) { b.setTopicConfig("orders", "retention.ms", value) },
		"of the brokers": func(b *node, value string) { b.setDefault("log.retention.ms", value) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{here: map[string]string{"log.retention.check.interval.ms": "1000"}}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, nil)
				p.kafka.produce("orders", "a", "b")
				p.startMirror("orders")
				p.failOver()
				setRetention(p.here, "1")
				await(t, "retention empties the topic", func() bool {
					starts, err := p.here.admin.ListStartOffsets(t.Context(), "orders")
					return err == nil && starts["orders"][0].Offset == 2
				})
				setRetention(p.here, day)
				p.here.produce("orders", "c")
				p.startReturn(status.ReturnRequest{})
				p.awaitEnd(meta.ReturnDone, "")
				p.kafka.wantRecords("orders", "c")
			})
		})
	}
}

func TestOnlyWhatWasRequestedIsDeletedAtKafka(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a", "b", "c")
		p.startMirror("orders")
		p.failOver()
		p.here.deleteRecords("orders", 1)
		_, err := p.here.admin.DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: 9}}})
		check(t, err) // the partition rejects it as out of range
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "b", "c")
	})
}

func (b *node) deletedBelow(name string) int64 {
	topic, _ := b.Image().TopicByName(name)
	rec, _ := b.Image().Partition(topic.ID, 0)
	return int64(rec.DeletedBelow)
}

func TestPeriodicDeletionsStopWritingMetadata(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		p.failOver()
		p.here.produce("orders", "c", "d", "e")
		for _, step := range []struct{ requested, recorded int64 }{{1, 1}, {2, 2}, {3, 3}, {4, 3}, {-1, 3}} {
			p.here.deleteRecords("orders", step.requested)
			if got := p.here.deletedBelow("orders"); got != step.recorded {
				t.Errorf("after a request for %d, the metadata has %d, want %d", step.requested, got, step.recorded)
			}
		}
	})
}

func TestADeletionDoesNotOutliveItsFailover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders")
		p.failOver()
		p.here.deleteRecords("orders", 1)
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		p.failOver()
		if got := p.here.deletedBelow("orders"); got != 0 {
			t.Errorf("the second failover begins with a deletion below %d", got)
		}
	})
}

// deleteWithTail fails over, leaves two more records of the topic gone at Kafka, and deletes it here.
func (p *pair) deleteWithTail() {
	for _, topic := range []string{"orders", "gone"} {
		p.kafka.createTopic(topic, 2, week)
		p.kafka.produce(topic, "a", "b", "c")
	}
	p.startMirror("orders", "gone")
	p.failOver()
	p.kafka.produce("gone", "tail", "later tail")
	p.here.deleteTopic("gone")
}

// wantTailOwed requires that both statuses name one entry, with a number of a deleted topic's records.
func (p *pair) wantTailOwed(records int64) {
	p.t.Helper()
	owed := p.returnStatus().Owed
	if len(owed) != 1 || owed[0].Reason != status.OwedDeletedTopic || owed[0].Records != records {
		p.t.Fatalf("the status lists %+v, want %d records", owed, records)
	}
	_, advice := p.advice()
	wantText(p.t, []string{advice}, phrase.Count(records, "record")+" of "+owed[0].Topic)
}

func TestADeletedTopicsTailStaysOwed(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(_ *testing.T, p *pair) {
		p.deleteWithTail()
		p.startRecommended(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantTailOwed(2)
		p.awaitMirrored("orders")
		p.failOver()
		p.here.deleteTopic("orders") // it has no tail, and its deletion replaces the first stay's
		p.here.createTopic("other", 1, nil)
		p.startRecommended(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantTailOwed(2)
	})
}

func TestARecreatedTopicsTailStaysOwedThroughAnAbortedRebuild(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.deleteWithTail()
		p.here.createTopic("gone", 1, week)
		p.here.produce("gone", "new")
		p.startRecommended(status.ReturnRequest{CopyOnly: true})
		await(t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.restartStandby()
		p.startRecommended(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("gone", "new")
		p.wantTailOwed(2)
	})
}

func TestADeletedTopicsTailIsClosedOnceItIsMirroredAfterAll(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.deleteWithTail()
		wait := p.loseKafkaIn(meta.ReturnDraining)
		p.startReturn(withChanges)
		wait()
		check(t, p.abortReturn(false))
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		await(t, "the tail is entered", func() bool { return p.here.ledgerSize() == 1 })
		p.startReturn(status.ReturnRequest{NoCarry: true})
		p.awaitEnd(meta.ReturnDone, "")
		await(t, "the tail is closed", func() bool { return p.here.ledgerSize() == 0 })
		p.here.wantRecords("gone", "a", "b", "c", "tail", "later tail")
	})
}

func TestADeletedTopicsTailBeginsWhereKafkaHasLostMirroredRecords(t *testing.T) {
	inBubble(t, neverSyncs, func(_ *testing.T, p *pair) {
		p.kafka.createTopic("other", 1, week)
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a", "b")
		p.startMirror("orders", "other")
		p.failOver()
		p.cutKafkasPower()
		p.kafka.produce("orders", "tail")
		p.here.deleteTopic("orders")
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		p.wantTailOwed(1)
	})
}

func TestADeletedTopicsTruncatedTailStaysOwed(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.createTopic("gone", 1, nil)
		p.startMirror("orders", "gone")
		p.failOver()
		p.uploadTail("gone")
		_, err := p.here.Mirrors().Truncations().Report(t.Context(), mirror, status.TruncationReport{
			ClusterID: p.kafka.ClusterID(), Broker: meta.TruncatedBroker{Broker: p.kafka.NodeID(), Finished: true, Replicas: 1},
		})
		check(t, err)
		p.here.deleteTopic("gone")
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		p.wantTailOwed(1)
	})
}

// hideTopicsExcept needs withAuthorizer.
func (b *node) hideTopicsExcept(topic string) (reveal func()) {
	allow := func(principal, topic string) *kadm.ACLBuilder {
		return kadm.NewACLs().Topics(topic).Allow(principal).AllowHosts("*").Operations(kadm.OpAll).
			ResourcePatternType(kadm.ACLPatternLiteral)
	}
	others := allow("User:other", "*")
	for _, grant := range []*kadm.ACLBuilder{others, allow("User:ANONYMOUS", topic)} {
		_, err := b.admin.CreateACLs(b.t.Context(), grant)
		check(b.t, err)
	}
	return func() {
		_, err := b.admin.DeleteACLs(b.t.Context(), others)
		check(b.t, err)
	}
}

func TestADeletedGroupKeepsItsOffsetsOnTopicsThatTheReturnCannotSee(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		for _, topic := range []string{"orders", "hidden"} {
			p.kafka.createTopic(topic, 1, nil)
			p.kafka.produce(topic, "a")
			p.kafka.commit("readers", topic, 1)
		}
		reveal := p.kafka.hideTopicsExcept("orders")
		p.startMirror("orders")
		p.failOver()
		_, err := p.here.admin.DeleteGroup(t.Context(), "readers")
		check(t, err)
		p.startReturn(withChanges)
		wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "may not describe all topics: readers")
		reveal()
		p.kafka.wantOffset("readers", "orders", -1)
		p.kafka.wantOffset("readers", "hidden", 1)
	})
}

func TestDeletingOffsetsOnAnUnselectedTopicNeedsRead(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		for _, topic := range []string{"orders", "later"} {
			p.kafka.createTopic(topic, 1, nil)
			p.kafka.produce(topic, "a")
			p.kafka.commit("readers", topic, 1)
		}
		p.startMirror("orders", "later")
		p.failOver()
		_, err := p.here.admin.DeleteOffsets(t.Context(), "readers", kadm.TopicsSet{"later": {0: {}}})
		check(t, err)
		onLater := func() *kadm.ACLBuilder {
			return kadm.NewACLs().Topics("later").ResourcePatternType(kadm.ACLPatternLiteral)
		}
		noRead := onLater().Deny("User:ANONYMOUS").DenyHosts("*").Operations(kadm.OpRead)
		for _, rule := range []*kadm.ACLBuilder{onLater().Allow("User:ANONYMOUS").Operations(kadm.OpAll), noRead} {
			_, err = p.kafka.admin.CreateACLs(t.Context(), rule)
			check(t, err)
		}
		request := status.ReturnRequest{Topics: []string{"orders"}, Carry: withChanges.Carry}
		wantText(t, p.preview(request).Blockers, "lacks READ on topics: later")

		_, err = p.kafka.admin.DeleteACLs(t.Context(), noRead)
		check(t, err)
		p.startReturn(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantOffset("readers", "later", -1)
	})
}

func TestADeletedGroupKeepsItsOffsetsOnTopicsThatAnACLHides(t *testing.T) {
	t.Parallel()
	for name, hiding := range map[string]*kadm.ACLBuilder{
		"a denial": kadm.NewACLs().Topics("hidden").Deny("User:ANONYMOUS").DenyHosts("*").ResourcePatternType(kadm.ACLPatternLiteral),
		"a grant to another user": kadm.NewACLs().Topics("hid").Allow("User:other").AllowHosts("*").
			ResourcePatternType(kadm.ACLPatternPrefixed),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, secured, func(t *testing.T, p *pair) {
				for _, topic := range []string{"orders", "hidden"} {
					p.kafka.createTopic(topic, 1, nil)
					p.kafka.produce(topic, "a")
					p.kafka.commit("readers", topic, 1)
				}
				_, err := p.kafka.admin.CreateACLs(t.Context(), hiding.Operations(kadm.OpAll))
				check(t, err)
				p.startMirror("orders")
				p.failOver()
				_, err = p.here.admin.DeleteGroup(t.Context(), "readers")
				check(t, err)
				p.startReturn(withChanges)
				p.awaitEnd(meta.ReturnDone, "")
				_, err = p.kafka.admin.DeleteACLs(t.Context(), hiding)
				check(t, err)
				p.kafka.wantOffset("readers", "orders", -1)
				p.kafka.wantOffset("readers", "hidden", 1)
			})
		})
	}
}
