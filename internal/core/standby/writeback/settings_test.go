package writeback

import (
	"slices"
	"strings"
	"testing"
)

func pairs(text string) map[string]string {
	out := map[string]string{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func TestSettings(t *testing.T) {
	for name, c := range map[string]struct {
		set, inherited, wanted, removed string
		recreated                       bool
		needs                           Needs
		want                            string // key:before/during/after
	}{
		"carried over":       {set: "retention.ms=5 flush.ms=7", inherited: "retention.bytes=-1", wanted: "retention.ms=6", removed: "flush.ms", want: "flush.ms:7/default/default retention.ms:5/-1/6"},
		"other notation":     {set: "min.cleanable.dirty.ratio=0.1", wanted: "min.cleanable.dirty.ratio=0.10"},
		"append time":        {inherited: "message.timestamp.type=LogAppendTime", want: "message.timestamp.type:default/CreateTime/default"},
		"unknown default":    {set: "message.timestamp.type=CreateTime", removed: TimestampType, want: "message.timestamp.type:CreateTime/CreateTime/default"},
		"empty, rebuilt":     {set: "cleanup.policy=", wanted: "cleanup.policy=", recreated: true, want: `cleanup.policy:""/""/""`},
		"empty, created":     {inherited: "cleanup.policy=delete", wanted: "cleanup.policy=", recreated: true, want: `cleanup.policy:default/""/""`},
		"empty, trimmed":     {set: "cleanup.policy=", needs: Needs{Trims: true}, want: `cleanup.policy:""/delete/""`},
		"compacted, trimmed": {set: "cleanup.policy=compact", needs: Needs{Trims: true}, want: "cleanup.policy:compact/compact,delete/compact"},
		"compacted":          {set: "cleanup.policy=compact", inherited: "retention.ms=5"},
		"compacted, padded": {set: "cleanup.policy=compact retention.ms=5", needs: Needs{Trims: true},
			want: "cleanup.policy:compact/compact,delete/compact retention.ms:5/-1/5"},
		"short segments, compacted": {set: "cleanup.policy=compact segment.ms=3600000",
			want: "segment.ms:3600000/315360000000/3600000"},
		"short segments, not compacted": {set: "cleanup.policy=delete segment.ms=3600000"},
		"keyless":                       {set: "cleanup.policy=compact", needs: Needs{Keyless: true}, want: "cleanup.policy:compact/delete/compact"},
		"recompression":                 {inherited: "compression.type=uncompressed", want: "compression.type:default/producer/default"},
		"large batch":                   {set: "segment.bytes=100 max.message.bytes=900", needs: Needs{BatchBytes: 500}, want: "segment.bytes:100/500/100"},
		"few replicas":                  {inherited: "min.insync.replicas=2", needs: Needs{Replicas: 1}, want: "min.insync.replicas:default/1/default"},
	} {
		list, unknown := Settings(Configs{Set: pairs(c.set), Inherited: pairs(c.inherited), Wanted: pairs(c.wanted + " newer=1"), Removed: strings.Fields(c.removed), Recreated: c.recreated}, c.needs)
		var got []string
		for _, s := range list {
			got = append(got, s.Key+":"+Text(s, Before)+"/"+Text(s, During)+"/"+Text(s, After))
		}
		if strings.Join(got, " ") != c.want || !slices.Equal(unknown, []string{"newer"}) {
			t.Errorf("%s: got %v, unknown %v", name, got, unknown)
		}
	}
}

func TestLimitsApplyOnlyUnderDelete(t *testing.T) {
	for policy, want := range map[string]Retention{"": {false, -1, -1}, "compact": {true, -1, -1}, "compact,delete": {true, 5, 7}} {
		c := Configs{Inherited: pairs("cleanup.policy=delete retention.ms=5 retention.bytes=7"), Wanted: map[string]string{CleanupPolicy: policy}}
		if got := c.Retention(); got != want {
			t.Errorf("%q: got %+v", policy, got)
		}
	}
}
