package readiness

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestAGrantForTheBalancerAloneFails(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	from := func(host string) *kadm.ACLBuilder {
		return allow("reader").AllowHosts(host).Topics(s.topic).Operations(kadm.OpRead)
	}
	s.source.addACLs(from("127.0.0.1")) // the host of mirror.route.addresses
	s.awaitFinding(verdict.Fail, verdict.ACLs, "the clients' own addresses")
	s.source.addACLs(from("127.0.0.9"))
	s.awaitNoFinding()
}

func TestAQuotaThatOnlyTheStandbyHasWarns(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	alter := func(op kadm.AlterClientQuotaOp) {
		entity := kadm.ClientQuotaEntity{{Type: "user", Name: new("app")}}
		results, err := s.standby.admin().AlterClientQuotas(t.Context(),
			[]kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{op}}})
		must.NoError(t, err)
		must.NoError(t, results[0].Err)
	}
	s.alter(mirror.Alteration{Exclude: new("local")})
	s.standby.createTopic("local") // without topics of its own, a standby accepts no quota
	alter(kadm.AlterClientQuotaOp{Key: "consumer_byte_rate", Value: 1})
	s.awaitFinding(verdict.Warn, verdict.Features, "remove those quotas")
	alter(kadm.AlterClientQuotaOp{Key: "consumer_byte_rate", Remove: true})
	s.awaitNoFinding()
}

func TestARevokedGrantLeavesTheStandbyReady(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	grant := allow("former").Topics(s.topic).Operations(kadm.OpRead)
	s.source.addACLs(grant)
	// The history polls, so it would miss a grant that exists only briefly.
	s.await("the history has the grant", func() error {
		_, bindings, err := s.standby.Mirrors().Restores().ACLsAt(t.Context(), "m", "0s", "")
		if err == nil && !slices.ContainsFunc(bindings, func(b acl.Binding) bool { return b.Principal == "User:former" }) {
			return fmt.Errorf("it has %v", bindings)
		}
		return err
	})
	s.source.removeACLs(grant)
	var situation *status.Situation
	s.await("the status mentions a removal", func() error {
		st, err := s.standby.Mirrors().StatusEverywhere(t.Context(), "m")
		must.NoError(t, err)
		if situation = st.Situation; !strings.Contains(fmt.Sprint(situation), "ACLs were removed") {
			return fmt.Errorf("%+v", situation)
		}
		return nil
	})
	if situation.State != status.SituationHealthy {
		t.Errorf("%+v", situation)
	}
}

func TestAChangeOfTheNodesPasswordIsFoundBeforeARestart(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2, harness.WithSetting("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
		harness.WithSetting("sasl.enabled.mechanisms", "SCRAM-SHA-512"), harness.WithSetting("sasl.jaas.config", login("node", "secret")))
	standby := c.Nodes[1]
	mirrorInto(t, standby)
	awaitFailures(t, standby, verdict.Replication)
	change := func(current, password string) {
		admin := kadm.NewClient(standby.Client(t, kgo.SASL(scram.Auth{User: "node", Pass: current}.AsSha512Mechanism())))
		results, err := admin.AlterUserSCRAMs(t.Context(), nil,
			[]kadm.UpsertSCRAM{{User: "node", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
		must.NoError(t, err, results.Error())
	}
	change("secret", "other")
	awaitFailures(t, standby, verdict.Replication, "cannot open a new connection", "cannot open a new connection")
	change("other", "secret")
	awaitFailures(t, standby, verdict.Replication)
}
