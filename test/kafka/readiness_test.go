//go:build kafka

package kafka_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

// loseFence removes the fence of a split brain as Strimzi's User Operator does, and sets it again.
func (r returnCase) loseFence(topic string) {
	awaitFault := func(want bool) {
		eventually(r.t, time.Minute, "the status shows the state of the fence", func() error {
			st, err := r.api.Status(r.ctx, "standby")
			isFault := func(c status.Cause) bool { return c.Subject == "fence" }
			if err != nil || slices.ContainsFunc(st.Situation.Causes, isFault) != want {
				return fmt.Errorf("%+v, %v", st.Situation, err)
			}
			return nil
		})
	}
	fence := kadm.NewACLs().Deny("User:*").DenyHosts("*").Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpWrite)
	_, err := r.admin(r.kafka).DeleteACLs(r.ctx, fence)
	must.NoError(r.t, err)
	awaitFault(true)
	r.mirror("fence", "--yes", r.as("admin"))
	awaitFault(false)
}

// checkFindsWhatOnlyKafkaAllows relies on a setting whose value Kafka hides, and on one that it leaves at its default.
func checkFindsWhatOnlyKafkaAllows(s *realSource) {
	s.create("unguarded")
	n := startStandby(s.t, s.AdminBootstrap(), "--topics", "unguarded", "--set", "authorizer=acl", "--set",
		"transaction.max.timeout.ms=60000")
	eventually(s.t, time.Minute, "the findings", func() error {
		_, out, _ := n.tidemark("mirror", "check", "standby")
		for _, want := range []string{"FAIL acls the source does not show", "FAIL features transaction.max.timeout.ms is 900000",
			"PASS way-back"} {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				return fmt.Errorf("no %q in %s", want, out)
			}
		}
		s.t.Log(out)
		return nil
	})
}
