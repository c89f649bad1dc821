package tokafka

import (
	"bytes"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

func oldPasswords(users ...string) (r status.ReturnRequest) {
	for _, user := range users {
		r.Accept = append(r.Accept, outcome.OldPassword.On(user))
	}
	return r
}

func TestAPasswordThatKafkaDoesNotListBlocksAReturnUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	for name, mechanisms := range map[string]string{
		"PLAIN": "PLAIN", "a provider's store": "SCRAM-SHA-512", "both kinds": "PLAIN,SCRAM-SHA-512",
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{kafka: map[string]string{"sasl.enabled.mechanisms": mechanisms}}, func(t *testing.T, p *pair) {
				for _, user := range []string{"removed", "rotated", "unchanged"} {
					p.here.setPassword(user, kadm.ScramSha512, "old")
					if name == "both kinds" {
						p.kafka.setPassword(user, kadm.ScramSha512, "old")
					}
				}
				p.stayWithOrders(nil)
				p.here.setPassword("removed", kadm.ScramSha512, "")
				p.here.setPassword("rotated", kadm.ScramSha512, "new")
				wantText(t, p.preview(status.ReturnRequest{}).Blockers, "old-password:USER for each of: removed, rotated.")
				wantText(t, p.preview(oldPasswords("removed")).Blockers, "for each of: rotated.")
				p.startReturn(oldPasswords("removed", "rotated"))
				ret := p.awaitEnd(meta.ReturnDone, "")
				wantText(t, ret.Notes, "still work there until you change them: removed, rotated")
				if !findings.HasLeftBehind(findings.Recorded(ret)) {
					t.Errorf("the return counts as complete: %+v", ret.Findings)
				}
			})
		})
	}
}

func TestARevocationOutsideTheFilterBlocksAReturnUntilKafkaHasIt(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.grant("private")
		p.here.grant("private")
		spec := mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress},
			Settings: map[string]string{"mirror.acl.exclude": "TOPIC;private"}}
		check(t, p.here.Mirrors().Create(t.Context(), spec))
		check(t, p.here.Mirrors().Start(t.Context(), mirror))
		p.awaitMirrored("orders")
		p.failOver()
		p.here.revoke("private")
		wantText(t, p.preview(status.ReturnRequest{}).Blockers, "--accept old-acls")
		wantText(t, p.preview(status.ReturnRequest{Accept: []string{"old-acls"}}).Message, "Kafka KEEPS these ACLs")
		p.kafka.revoke("private")
		p.startReturn(status.ReturnRequest{})
		if ret := p.awaitEnd(meta.ReturnDone, ""); findings.HasLeftBehind(findings.Recorded(ret)) {
			t.Errorf("the return counts as incomplete: %+v", ret.Findings)
		}
	})
}

// The standby's super.users does not name the brokers' user.
func TestAReturnCarriesNoPasswordThatKafkasBrokersCouldUse(t *testing.T) {
	settings := maps.Clone(withAuthorizer)
	settings["sasl.mechanism.inter.broker.protocol"] = meta.ScramSHA256
	inBubble(t, layout{kafka: settings, here: withAuthorizer}, func(t *testing.T, p *pair) {
		p.kafka.setPassword("revoked", kadm.ScramSha256, "old") // an application's, which has an ACL
		p.stayWithRights()
		before := p.kafka.credentialOf("rotated", meta.ScramSHA256)
		p.here.setPassword("rotated", kadm.ScramSha256, "new")
		p.here.setPassword("revoked", kadm.ScramSha256, "new")
		wantText(t, p.preview(status.ReturnRequest{}).Blockers, "for each of: rotated.")
		wantText(t, p.preview(oldPasswords("rotated")).Blockers, "broker-user:USER for each other one of: revoked.")
		p.startReturn(status.ReturnRequest{Accept: []string{"old-password:rotated", "broker-user:revoked"}})
		p.awaitEnd(meta.ReturnDone, "")
		if now := p.kafka.credentialOf("rotated", meta.ScramSHA256); !bytes.Equal(now.StoredKey, before.StoredKey) {
			t.Error("the password has changed at Kafka")
		}
	})
}

func TestAChangeOfAUserThatKafkasBrokersCouldUseHaltsTheCopy(t *testing.T) {
	settings := maps.Clone(withAuthorizer)
	settings["sasl.mechanism.inter.broker.protocol"] = meta.ScramSHA256
	inBubble(t, layout{kafka: settings, here: withAuthorizer}, func(t *testing.T, p *pair) {
		p.kafka.setPassword("revoked", kadm.ScramSha256, "old") // it has an ACL
		p.stayWithRights()
		p.copyOnly(status.ReturnRequest{})
		p.here.setPassword("revoked", kadm.ScramSha256, "new")
		p.startReturn(status.ReturnRequest{})
		wantText(t, []string{p.awaitEnd(meta.ReturnVerifying, meta.HaltChange).Halted}, "--accept broker-user")
		p.startReturn(status.ReturnRequest{Accept: []string{"broker-user:revoked"}})
		p.awaitEnd(meta.ReturnDone, "")
		here, atKafka := p.here.credentialOf("revoked", meta.ScramSHA256), p.kafka.credentialOf("revoked", meta.ScramSHA256)
		if !bytes.Equal(here.StoredKey, atKafka.StoredKey) {
			t.Error("Kafka lacks the accepted password")
		}
	})
}

func TestCarriedGrantsLetNobodyWriteBeforeTheCutover(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.here.grant("alice")
		reader := grantRequest("reader") // without it, alice's topic would be open to everyone
		reader.Creations[0].ResourceName, reader.Creations[0].Operation = "alice", kmsg.ACLOperationRead
		_, err := reader.RequestWith(t.Context(), p.here.client)
		check(t, err)
		wantWriter := func(when string, want bool) {
			if !p.kafka.hasGrant("reader") || p.kafka.hasGrant("alice") != want {
				t.Errorf("%s, Kafka has the reader: %t, and the writer: %t", when, p.kafka.hasGrant("reader"), p.kafka.hasGrant("alice"))
			}
		}
		p.copyOnly(openToOthers)
		wantWriter("during the copy", false)
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.OffsetCommit}
		})
		p.startReturn(status.ReturnRequest{})
		await(t, "the cutover times out", func() bool {
			return p.operation().HaltCode == meta.HaltTimeout && p.operation().Phase == meta.ReturnVerifying
		})
		wantWriter("after a failed cutover", false)
		p.endFaults()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		wantWriter("after the return", true)
	})
}
