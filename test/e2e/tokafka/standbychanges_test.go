package tokafka

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/mirrorconfig"
)

// adminChange is an admin client's request. Its error includes the broker's message.
type adminChange func(*node) error

func withMessage(err error, message string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w %s", err, message)
}

func creatingTopic(name string) adminChange {
	return func(b *node) error {
		r, err := b.admin.CreateTopic(b.t.Context(), 1, 1, nil, name)
		return withMessage(err, r.ErrMessage)
	}
}

func readRight(user, topic string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Topics(topic).Operations(kadm.OpRead).
		ResourcePatternType(kadm.ACLPatternLiteral)
}

func granting(user, topic string) adminChange {
	return func(b *node) error {
		results, err := b.admin.CreateACLs(b.t.Context(), readRight(user, topic))
		check(b.t, err)
		return withMessage(results[0].Err, results[0].ErrMessage)
	}
}

func revoking(user, topic string) adminChange {
	return func(b *node) error {
		results, err := b.admin.DeleteACLs(b.t.Context(), readRight(user, topic))
		check(b.t, cmp.Or(err, results[0].Err))
		return withMessage(results[0].Deleted[0].Err, results[0].Deleted[0].ErrMessage)
	}
}

func limiting(user string, op kadm.AlterClientQuotaOp) adminChange {
	return func(b *node) error {
		op.Key = "producer_byte_rate"
		results, err := b.admin.AlterClientQuotas(b.t.Context(), []kadm.AlterClientQuotaEntry{
			{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{op}},
		})
		check(b.t, err)
		return withMessage(results[0].Err, results[0].ErrMessage)
	}
}

func configuring(kind kmsg.ConfigResourceType, name, key, value string) adminChange {
	return func(b *node) error {
		response, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kind, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
		}}}).RequestWith(b.t.Context(), b.client)
		check(b.t, err)
		r := response.Resources[0]
		return withMessage(kerr.ErrorForCode(r.ErrorCode), *cmp.Or(r.ErrorMessage, new("")))
	}
}

var asSuperUser = map[string]string{"authorizer": "acl", "super.users": "User:ANONYMOUS"}

func TestTheStandbyRejectsWhatItsMirrorWouldCopy(t *testing.T) {
	changes := map[string]adminChange{
		"a topic":           creatingTopic("invoices"),
		"a grant":           granting("bob", "orders"),
		"a revocation":      revoking("alice", "orders"),
		"a quota":           limiting("bob", kadm.AlterClientQuotaOp{Value: 1e6}),
		"a quota's removal": limiting("alice", kadm.AlterClientQuotaOp{Remove: true}),
		"a group's setting": configuring(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.auto.offset.reset", "earliest"),
		"a broker default":  configuring(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", "999999999"),
	}
	inBubble(t, layout{kafka: asSuperUser, here: asSuperUser}, func(t *testing.T, p *pair) {
		check(t, errors.Join(granting("alice", "orders")(p.kafka), limiting("alice", kadm.AlterClientQuotaOp{Value: 1e6})(p.kafka)))
		p.mirrorSmallTopics("orders")
		time.Sleep(time.Minute) // in virtual time, for the sync of ACLs and quotas
		for name, change := range changes {
			err := change(p.here)
			if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), "at the primary ("+kafkaAddress+")") {
				t.Errorf("%s at the standby: %v", name, err)
			}
		}
		if t.Failed() {
			return
		}
		p.failOver()
		for name, change := range changes {
			if err := change(p.here); err != nil {
				t.Errorf("%s after the failover: %v", name, err)
			}
		}
	})
}

func TestTheStandbyAcceptsChangesOfItsOwn(t *testing.T) {
	here := map[string]string{"authorizer": "acl", "super.users": "User:ANONYMOUS", "mirror.acl.exclude": "*;*;*;*;User:auditor"}
	inBubble(t, layout{kafka: asSuperUser, here: here}, func(t *testing.T, p *pair) {
		check(t, granting("earlier", "orders")(p.here))
		p.kafka.createTopic("orders", 1, nil)
		spec := mirrorconfig.Spec{Name: mirror, Bootstrap: []string{kafkaAddress}, Exclude: "local", Groups: "readers"}
		check(t, p.here.Mirrors().Create(t.Context(), spec))
		check(t, p.here.Mirrors().Start(t.Context(), mirror))
		p.awaitMirrored("orders")
		p.here.addUser("auditor", kadm.ScramSha512)
		for i, change := range []adminChange{
			creatingTopic("local"), granting("bob", "local"), granting("auditor", "orders"), revoking("earlier", "orders"),
			limiting("bob", kadm.AlterClientQuotaOp{Value: 1e6}),
			configuring(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.auto.offset.reset", "earliest"),
			configuring(kmsg.ConfigResourceTypeTopic, "local", "retention.ms", "1000000"),
		} {
			if err := change(p.here); err != nil {
				t.Errorf("change %d: %v", i, err)
			}
		}
	})
}

func TestTheStandbyOfAKafkaWithoutAnAuthorizerHasItsOwnACLs(t *testing.T) {
	inBubble(t, layout{here: asSuperUser}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		await(t, "the grant is accepted", func() bool { return granting("bob", "orders")(p.here) == nil })
	})
}

func TestTheCheckNamesATopicOfTheStandbyThatIsInTheFilter(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.here.createTopic("invoices", 1, nil)
		p.mirrorSmallTopics("orders")
		found, err := p.here.Mirrors().Check(t.Context(), mirror)
		check(t, err)
		wantText(t, []string{fmt.Sprintf("%+v", found)}, "the source never gets their records: invoices")
	})
}

func TestAStoppedMirrorWithoutWritableTopicsDoesNotOpenTheStandby(t *testing.T) {
	inBubble(t, layout{kafka: asSuperUser, here: asSuperUser}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		p.here.deleteTopic("orders")
		p.kafka.createTopic("payments", 1, nil)
		m := p.here.Mirrors()
		check(t, m.Create(t.Context(), mirrorconfig.Spec{Name: "second", Bootstrap: []string{kafkaAddress}, Topics: "payments"}))
		check(t, m.Start(t.Context(), "second"))
		p.awaitMirrored("payments")
		if err := granting("bob", "payments")(p.here); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("a grant at the standby: %v", err)
		}
	})
}
