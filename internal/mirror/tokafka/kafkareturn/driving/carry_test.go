package driving

import (
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/testkit/mirrortest"
)

// carrying returns the driver of a return of topic "t" to an empty Kafka. This cluster has the given ACLs.
func carrying(t *testing.T, here ...acl.Binding) *returnDriver {
	env, rec, kafka := mirrortest.CarryingACLs(t, here...)
	return &returnDriver{Operation: &running.Operation{Env: env, Mirror: rec, Ret: rec.Return, Kafka: kafka}}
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
	d.Ret.ACLs = []acl.Binding{kept, revoked}
	if notes := d.revokedACLs(); len(notes) != 1 || !strings.Contains(notes[0], revoked.Principal) || strings.Contains(notes[0], kept.Principal) {
		t.Errorf("%q", notes)
	}
}

func TestAFailedCutoverLiftsItsQuotas(t *testing.T) {
	d, key := carrying(t), meta.QuotaKey{User: meta.DefaultEntity, Key: "producer_byte_rate"}
	d.Ret.Quotas = []meta.QuotaChange{{QuotaKey: key, Before: "5000", After: "1000"}}
	check(t, kafkaaccess.SetQuotas(t.Context(), d.Kafka, d.Ret.Quotas))
	d.takeBackAccess(t.Context())
	if present, err := kafkaaccess.Quotas(t.Context(), d.Kafka); err != nil || present[key] != "5000" {
		t.Errorf("Kafka has %v: %v", present, err)
	}
}
