package driving

import (
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/testkit/mirrortest"
)

// carrying returns the driver of a return of topic "t" to an empty Kafka. This cluster has the given ACLs.
func carrying(t *testing.T, here ...acl.Binding) *returnDriver {
	env, rec, kafka := mirrortest.CarryingACLs(t, here...)
	return &returnDriver{copier: &copier{env: env, rec: rec, ret: rec.Return, kafka: kafka}}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestACutoverNamesTheACLsThatWereRevokedMeanwhile(t *testing.T) {
	kept, revoked := mirrortest.ACL("t", "User:kept", acl.Read, acl.Allow), mirrortest.ACL("t", "User:revoked", acl.Read, acl.Allow)
	d := carrying(t, kept)
	d.ret.ACLs = []acl.Binding{kept, revoked}
	if notes := d.revokedACLs(); len(notes) != 1 || !strings.Contains(notes[0], revoked.Principal) || strings.Contains(notes[0], kept.Principal) {
		t.Errorf("%q", notes)
	}
}

func TestAnInterruptedAttemptsACLsAreCompletedFirst(t *testing.T) {
	denial, grant := mirrortest.ACL("t", "User:app", acl.Write, acl.Deny), mirrortest.ACL("t", "User:mover", acl.All, acl.Allow)
	for want, added := range map[int][]acl.Binding{0: nil, 2: {denial}} {
		d := carrying(t)
		d.ret.ACLs = []acl.Binding{denial, grant}
		check(t, kafkaaccess.ChangeACLs(t.Context(), d.kafka, added, nil))
		check(t, d.completeACLs(t.Context()))
		if present, err := kafkaaccess.ACLs(t.Context(), d.kafka); err != nil || len(present) != want {
			t.Errorf("after %v, Kafka has %v: %v", added, present, err)
		}
	}
}

func TestAFailedCutoverLiftsItsQuotas(t *testing.T) {
	d, key := carrying(t), meta.QuotaKey{User: meta.DefaultEntity, Key: "producer_byte_rate"}
	d.ret.Quotas = []meta.QuotaChange{{QuotaKey: key, Before: "5000", After: "1000"}}
	check(t, kafkaaccess.SetQuotas(t.Context(), d.kafka, d.ret.Quotas))
	d.liftQuotas(t.Context())
	if present, err := kafkaaccess.Quotas(t.Context(), d.kafka); err != nil || present[key] != "5000" {
		t.Errorf("Kafka has %v: %v", present, err)
	}
}
