package topicconfig

import (
	"maps"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

func pairs(text string) map[string]string {
	out := map[string]string{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func policy(t *testing.T, node string) Policy {
	t.Helper()
	var settings []config.Setting
	for key, value := range pairs(node) {
		settings = append(settings, config.Flag("--set", key, value))
	}
	b, _, err := config.Resolve(settings)
	if err != nil {
		t.Fatal(err)
	}
	return Policy{Node: b, Mirror: &b.Mirror}
}

func TestResolve(t *testing.T) {
	const unlimited = "9223372036854775807"
	for name, c := range map[string]struct {
		node, own, inherited, current, want, reported string
		shorter, enforced                             bool
	}{
		"broker values":         {inherited: "retention.ms=-1 max.message.bytes=5000000 cleanup.policy=compact", want: "retention.ms=-1 max.message.bytes=5000000 cleanup.policy=compact"},
		"defaults":              {inherited: "retention.ms=604800000 cleanup.policy=delete"},
		"override removed":      {inherited: "retention.ms=604800000", current: "retention.ms=5"},
		"other node default":    {node: "message.max.bytes=100", inherited: "max.message.bytes=1048588", want: "max.message.bytes=1048588"},
		"stored by other node":  {inherited: "max.message.bytes=1048588", current: "max.message.bytes=1048588", want: "max.message.bytes=1048588"},
		"negative retention":    {own: "retention.ms=-5 retention.bytes=-9", want: "retention.ms=-1 retention.bytes=-1"},
		"old timestamp key":     {own: "message.timestamp.difference.max.ms=60", want: "message.timestamp.before.max.ms=60 message.timestamp.after.max.ms=60"},
		"old timestamp default": {inherited: "message.timestamp.difference.max.ms=" + unlimited, want: "message.timestamp.after.max.ms=" + unlimited},
		"old and new keys": {own: "message.timestamp.difference.max.ms=60 message.timestamp.after.max.ms=7", inherited: "message.timestamp.before.max.ms=" + unlimited,
			want: "message.timestamp.before.max.ms=60 message.timestamp.after.max.ms=7"},
		"unsupported":           {own: "vendor.key=x", reported: "vendor.key=x"},
		"excluded":              {inherited: "min.insync.replicas=3", current: "min.insync.replicas=2", want: "min.insync.replicas=2", reported: "mirror.config.exclude"},
		"shorter on the node":   {node: "log.retention.hours=1", inherited: "retention.ms=-1", reported: "node setting", shorter: true, enforced: true},
		"longer on the node":    {node: "log.retention.ms=-1", inherited: "retention.ms=5", reported: "node setting", enforced: true},
		"equal on the node":     {node: "log.retention.hours=168", inherited: "retention.ms=604800000", want: "retention.ms=604800000"},
		"topic beats node":      {node: "log.retention.hours=1", own: "retention.ms=-1", want: "retention.ms=-1"},
		"shorter on the mirror": {node: "mirror.retention.ms=5", own: "retention.ms=9", want: "retention.ms=5", reported: "mirror.retention.ms", shorter: true, enforced: true},
		"mirror limits size":    {node: "mirror.retention.bytes=-1", inherited: "retention.ms=604800000", want: "retention.ms=604800000 retention.bytes=-1", shorter: true, enforced: true},
		"node flush interval":   {node: "log.flush.interval.messages=1", inherited: "flush.messages=" + unlimited, reported: "flush.messages"},
	} {
		p, at := policy(t, c.node), source.TopicConfigs{Set: pairs(c.own), Inherited: pairs(c.inherited)}
		r := p.Resolve(at, pairs(c.current))
		if !maps.Equal(r.Configs, pairs(c.want)) || r.Shorter != c.shorter || p.Enforces(RetentionMs, r.Configs) != c.enforced {
			t.Errorf("%s: got %+v, enforced %v", name, r, p.Enforces(RetentionMs, r.Configs))
		}
		notes := Notes(map[string]Result{"t": r})
		if (len(notes) > 0) != (c.reported != "") || len(notes) > 0 && !strings.Contains(notes[0].Detail, c.reported) {
			t.Errorf("%s: notes %+v, want %q", name, notes, c.reported)
		}
		if again := p.Resolve(at, r.Configs); !maps.Equal(again.Configs, r.Configs) {
			t.Errorf("%s: a second sync changes %v to %v", name, r.Configs, again.Configs)
		}
	}
}

func TestNodesWithDifferentRetentionAgree(t *testing.T) {
	at := source.TopicConfigs{Inherited: pairs("retention.ms=-1")}
	a, b := policy(t, "").Resolve(at, nil), policy(t, "log.retention.ms=5").Resolve(at, nil)
	if maps.Equal(a.Configs, b.Configs) || !Agree(a.Configs, b.Configs, at) || Agree(a.Configs, pairs("retention.ms=7"), at) {
		t.Errorf("got %v and %v", a.Configs, b.Configs)
	}
}

func TestOverriddenRetentionIsRemembered(t *testing.T) {
	for node, overridden := range map[string]bool{"": false, "mirror.retention.ms=-1": true, "log.retention.ms=-1": true, "mirror.config.exclude=retention.ms": true} {
		p := policy(t, node)
		r := p.Resolve(source.TopicConfigs{Inherited: pairs("retention.ms=5 retention.bytes=7")}, nil)
		if got := r.SourceRetention; maps.Equal(got, pairs("retention.ms=5")) != overridden || len(got) > 1 || p.Overrides(RetentionMs, r.Configs, got) != overridden {
			t.Errorf("%q: remembered %v", node, got)
		}
	}
	if policy(t, "mirror.retention.ms=-1").Overrides(RetentionMs, pairs("retention.ms=9"), pairs("retention.ms=5")) {
		t.Error("a value set after the failover counts as the standby's")
	}
}

func TestOnlyAWeakerReplicationSettingWarns(t *testing.T) {
	node := config.Default()
	p := Policy{Node: node, Mirror: &node.Mirror}
	for atSource, warnings := range map[string]int{"1": 0, "2": 0, "3": 1} {
		set := map[string]string{"min.insync.replicas": atSource, "leader.replication.throttled.replicas": "0:1"}
		result := p.Resolve(source.TopicConfigs{Set: set}, map[string]string{"min.insync.replicas": "2"})
		notes := Notes(map[string]Result{"t": result})
		if len(notes) != warnings || warnings > 0 && notes[0].ID != "topic-min.insync.replicas" {
			t.Errorf("with %s at the source: %+v", atSource, notes)
		}
	}
}

func TestATieredTopicIsNoWarning(t *testing.T) {
	const local = "local.retention.ms=3600000 local.retention.bytes=1000000"
	for _, at := range []source.TopicConfigs{
		{Set: pairs("remote.storage.enable=true " + local)},
		{Set: pairs("remote.storage.enable=true"), Inherited: pairs(local)},
		{Inherited: pairs("remote.storage.enable=false " + local)},
	} {
		r := policy(t, "").Resolve(at, nil)
		notes := Notes(map[string]Result{"t": r})
		isNoted := len(notes) == 1 && notes[0].Level == verdict.Pass && strings.Contains(notes[0].Detail, "local disks")
		if isTiered := at.Set != nil; len(r.Configs) > 0 || isTiered && !isNoted || !isTiered && len(notes) > 0 {
			t.Errorf("%+v: the configs are %v, and the notes %+v", at, r.Configs, notes)
		}
	}
}

func TestAnUnsupportedSettingIsNotAskedForHere(t *testing.T) {
	r := policy(t, "").Resolve(source.TopicConfigs{Set: pairs("confluent.tier.enable=true")}, nil)
	notes := Notes(map[string]Result{"t": r})
	if len(notes) != 1 || notes[0].Level != verdict.Warn || !strings.HasPrefix(notes[0].Fix, "accept this finding") {
		t.Errorf("the notes are %+v", notes)
	}
}
