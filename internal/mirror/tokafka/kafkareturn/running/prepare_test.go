package running

import (
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/testkit/mirrortest"
)

func TestTheCutoverAddsAnACLThatNoLongerCountsAsLate(t *testing.T) {
	_, _, kafka := mirrortest.CarryingACLs(t)
	early, late := mirrortest.ACL("t", "User:app", acl.Read, acl.Allow), mirrortest.ACL("t", "User:app", acl.Write, acl.Allow)
	if err := kafkaaccess.AddRemainingACLs(t.Context(), kafka, []acl.Binding{early, late}); err != nil {
		t.Fatal(err)
	}
	if present, err := kafkaaccess.ACLs(t.Context(), kafka); err != nil || !present[early] || !present[late] {
		t.Errorf("Kafka has %v: %v", present, err)
	}
}

func TestAnInterruptedAttemptsACLsAreCompletedFirst(t *testing.T) {
	denial, grant := mirrortest.ACL("t", "User:app", acl.Write, acl.Deny), mirrortest.ACL("t", "User:ANONYMOUS", acl.All, acl.Allow)
	for want, added := range map[int][]acl.Binding{0: nil, 2: {denial}} {
		env, rec, kafka := mirrortest.CarryingACLs(t)
		d := &Operation{Env: env, Mirror: rec, Ret: rec.Return, Kafka: kafka}
		d.Ret.ACLs = []acl.Binding{denial, grant}
		if err := kafkaaccess.ChangeACLs(t.Context(), d.Kafka, added, nil); err != nil {
			t.Fatal(err)
		}
		if err := d.completeACLs(t.Context()); err != nil {
			t.Fatal(err)
		}
		if present, err := kafkaaccess.ACLs(t.Context(), d.Kafka); err != nil || len(present) != want {
			t.Errorf("after %v, Kafka has %v: %v", added, present, err)
		}
	}
}
