package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// returnCallers finish a return without any option.
var returnCallers = map[string]func(*stay){
	"command": func(s *stay) { s.finish() },
	"route": func(s *stay) {
		var plan reports.ReturnPlan
		s.op.json(&plan, "mirror", "return", "m", "--dry-run")
		body := strings.NewReader(`{"plan":"` + plan.Plan + `"}`)
		response, err := http.Post(s.op.args[1]+"/api/v1/mirrors/m/return", "application/json", body)
		must.NoError(s.t, err)
		must.NoError(s.t, response.Body.Close())
		harness.Eventually(s.t, "the return has ended, after the response "+response.Status, func() bool {
			var st reports.ReturnStatus
			s.op.json(&st, "mirror", "return", "m", "--status")
			return st.Phase == meta.ReturnDone
		})
	},
}

func TestAReturnCarriesTheChangesWithoutAnOption(t *testing.T) {
	t.Parallel()
	for caller, finish := range returnCallers {
		t.Run(caller, func(t *testing.T) {
			t.Parallel()
			s, ctx := beginStay(t, nil, "orders", "scratch"), harness.Context(t)
			s.must(s.kafka.Admin(t).CreateACLs(ctx, readGrant("revoked")))
			harness.Eventually(t, "the ACL is mirrored", func() bool { return slices.Contains(principals(s.here), "revoked") })
			s.failOver()
			s.must(s.here.Admin(t).DeleteACLs(ctx, readGrant("revoked")))
			s.deleteTopic(s.here, "scratch")
			finish(s)
			if got := principals(s.kafka); len(got) > 0 || s.kafkaHas("scratch") {
				t.Errorf("Kafka has ACLs of %q, and the deleted topic: %t", got, s.kafkaHas("scratch"))
			}
		})
	}
}

func TestAReturnReportsWhatItLeavesBehind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		filter []string
		change func(*stay)
		want   string
	}{
		"a topic": {
			[]string{"--topics", "orders"}, func(s *stay) { s.here.CreateTopic(s.t, "refunds", 1, nil) },
			"are not fully writable: refunds.",
		},
		"a group": {
			[]string{"--groups", "billing"}, func(s *stay) { commit(s.t, s.here.Admin(s.t), "audit", "orders", 3) },
			"outside the mirror's filter: audit, others, readers.",
		},
		"an ACL": {
			[]string{"--config", "mirror.acl.include=GROUP"},
			func(s *stay) { s.must(s.here.Admin(s.t).CreateACLs(harness.Context(s.t), readGrant("audit"))) },
			"outside this mirror's ACL filter:",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := beginStay(t, nil, "orders")
			s.op.run(append([]string{"mirror", "alter", "m", "--yes"}, c.filter...)...)
			s.op.try("mirror", "failover", "m", "--yes")
			c.change(s)
			s.preview("LOSS: Kafka does NOT get", c.want)
			result, _, code := s.op.try("mirror", "return", "m", "--yes")
			s.says(strings.Join(strings.Fields(result), " "), "is the primary", "LOSS: Kafka does NOT get", c.want)
			if code != 3 {
				t.Errorf("the return exits %d:\n%s", code, result)
			}
		})
	}
}

func TestATopicThatIsCreatedDuringAReturnIsReturnedToo(t *testing.T) {
	t.Parallel()
	s := beginStay(t, nil, "orders")
	s.failOver()
	s.screen("--copy-only", "--yes")
	s.here.CreateTopic(t, "refunds", 1, nil)
	if text, code := s.screen("--yes"); code != 0 || !s.kafkaHas("refunds") {
		t.Errorf("the return exits %d, or has not created the topic:\n%s", code, text)
	}
}
