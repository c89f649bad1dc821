package inspect

import (
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

func TestOnlySettingsThatGiveLessHereAreReported(t *testing.T) {
	for value, want := range map[string]int{"": 0, "60": 0, "10080": 0, "86400": 1} {
		if got := brokerSettings(map[string]string{"offsets.retention.minutes": value}, config.Default()); len(got) != want {
			t.Errorf("%q: %+v", value, got)
		}
	}
}

func TestTheFixForADynamicSettingDoesNotNameTheConfiguration(t *testing.T) {
	node := config.Default().WithDynamic(map[string]string{"message.max.bytes": "1000"}, nil)
	got := brokerSettings(map[string]string{"message.max.bytes": "2000"}, node.Current())
	if len(got) != 1 || !strings.Contains(got[0].Fix, "kafka-configs.sh") {
		t.Errorf("%+v", got)
	}
}

func TestWayBackAndGuarantees(t *testing.T) {
	for want, k := range map[verdict.Level]openKafka{verdict.Pass: {}, verdict.Warn: {missing: []string{"create topics"}}} {
		if got, err := wayBack(t.Context(), k, &source.Metadata{}, nil); err != nil || got[0].Level != want {
			t.Errorf("%+v, %v", got, err)
		}
	}
	for id, want := range map[string]int{"redpanda.0faa4595": 1, "MkU3OEVBNTcwNTJENDM2Qk": 0} {
		if got := guarantees(&source.Metadata{ClusterID: id}); len(got) != want {
			t.Errorf("%s: %+v", id, got)
		}
	}
}

func TestRolesOfTheSourceFail(t *testing.T) {
	here := Standby{Config: config.Default(), Image: meta.Empty("c"), Names: map[acl.ResourceType][]string{acl.Topic: {"orders"}},
		Copies: func(acl.Binding) bool { return true }}
	for topic, want := range map[string]int{"orders": 1, "not-mirrored": 0} {
		a := Access{bindings: bindings{{Resource: acl.Topic, Pattern: acl.Literal, Name: topic, Principal: "Role:x",
			Permission: acl.Allow}}}
		if got := a.Compare(here); len(got) != want {
			t.Errorf("%s: %+v", topic, got)
		}
	}
}

func TestARetentionThatIsNotInheritedIsReported(t *testing.T) {
	node, source := config.Default(), map[string]string{"log.retention.hours": "-1"}
	if got := retentionDefaults(source, node); len(got) != 1 || got[0].ID != "log.retention.ms" {
		t.Errorf("with seven days here: %+v", got)
	}
	node.SetDynamic(nil, nil, map[string]string{"log.retention.ms": "-1"})
	if got := retentionDefaults(source, node); len(got) != 0 {
		t.Errorf("once it is inherited: %+v", got)
	}
}

func TestIdentityRulesAreCompared(t *testing.T) {
	const key, rule = "ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/"
	same, _, err := config.Resolve([]config.Setting{config.Flag("--set", key, rule)})
	if err != nil {
		t.Fatal(err)
	}
	for node, want := range map[*config.Broker]int{same: 0, config.Default(): 1} {
		if got := identityRules(map[string]string{key: rule}, node); len(got) != want {
			t.Errorf("got %+v, want %d findings", got, want)
		}
	}
}
