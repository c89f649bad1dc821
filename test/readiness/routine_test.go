package readiness

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// Each event must end without a finding or an alert, and without an operator. The rules wait longer than this test does.
func TestRoutineEventsAreSilent(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	for _, event := range []func(){
		func() { s.source.renew(); s.standby.renew() },
		func() {
			for i := range 3 {
				s.source.createTopic(fmt.Sprint("new-", i))
			}
			s.source.addACLs(allow("app").Topics("new-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll))
		},
		func() {
			_, err := s.source.admin().CreatePartitions(t.Context(), 2, "new-0")
			must.NoError(s.t, err)
			_, err = s.source.admin().AlterTopicConfigs(t.Context(),
				[]kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "new-1")
			must.NoError(s.t, err)
		},
		func() { s.source.restart() },
		func() { s.standby.restart() },
	} {
		event()
		must.NoError(s.t, s.runApplication(s.source, "more", "more", harness.Patience))
		s.awaitNoFinding()
		s.requireAlert("", false)
	}
	_, err := s.source.admin().DeleteTopic(t.Context(), "new-2")
	must.NoError(s.t, err)
	s.await("the copy is kept", func() error {
		isKept := func(n verdict.Note) bool { return strings.Contains(n.Detail, "kept here: new-2") }
		if items := s.check().Items; !slices.ContainsFunc(items, isKept) {
			return fmt.Errorf("%+v", items)
		}
		return nil
	})
	s.awaitNoFinding()
	s.requireAlert("", false)
}

func TestABrokenHookIsFoundWithoutACheck(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.setHook("exit 1")
	s.await("the metric fails", func() error {
		if got := s.itemMetric(verdict.Routing); got != verdict.Fail.Severity() {
			return fmt.Errorf("it is %d", got)
		}
		return nil
	})
}

func TestAnAcceptedWarningIsSilentUntilItFails(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	soon := s.ca.Issue("node", 29*24*time.Hour, "127.0.0.1")
	s.source.install(soon)
	s.standby.install(soon)
	there := s.awaitFinding(verdict.Warn, verdict.Certificates, "at the source's brokers")
	here := s.awaitFinding(verdict.Warn, verdict.Certificates, "the listener's key store")
	s.requireAlert(`alertname="TidemarkCertificateExpires"`, true)
	s.setMirror("mirror.check.accept", "one-replica,disk,"+here.ID+","+there.ID)
	s.awaitNoFinding()
	s.requireAlert("", false)
	s.standby.install(s.ca.Issue("node", -time.Minute, "127.0.0.1"))
	s.awaitFinding(verdict.Fail, verdict.Certificates, "renew it")
}

func TestRejectedCredentialsDoNotPromptAFailover(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	m := s.standby.Mirrors()
	if _, err := m.Alter(t.Context(), "m", mirror.Alteration{ClientConfig: s.mirrorProperties("typo")}); !errors.Is(err,
		mirrorconfig.ErrSpec) {
		t.Fatalf("a wrong password: %v", err)
	}
	awaitSituation := func(state, command string) {
		s.await(state, func() error {
			st, err := m.StatusEverywhere(t.Context(), "m")
			if err != nil || st.Situation.State != state || !strings.Contains(st.Situation.Command, command) {
				return fmt.Errorf("%+v, %v", st.Situation, err)
			}
			return nil
		})
	}
	s.source.setPassword("mirror", "new")
	s.awaitFinding(verdict.Fail, verdict.Permissions, "--source-config")
	s.source.restart()
	awaitSituation(status.SituationNotReady, "--source-config")
	s.source.Stop(t)
	awaitSituation(status.SituationSourceDown, "failover")
}
