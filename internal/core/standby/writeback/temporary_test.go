package writeback

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestOnlyRecentRecordsPostponeTheRetention(t *testing.T) {
	const now = 100 * dayMs
	for name, c := range map[string]struct {
		mode, wanted string
		survey       Survey
		postpones    bool
	}{
		"recent":         {survey: Survey{FirstAt: now - 4*dayMs}, postpones: true},
		"nearly due":     {survey: Survey{FirstAt: now - 6*dayMs}},
		"of unknown age": {},
		"in the future":  {survey: Survey{FirstAt: now, HasFuture: true}},
		"rebuilt":        {mode: meta.ModeRebuild, survey: Survey{FirstAt: now}},
		"new retention":  {wanted: "retention.ms=504800000", survey: Survey{FirstAt: now}},
		"new policy":     {wanted: "cleanup.policy=compact", survey: Survey{FirstAt: now}},
	} {
		configs := Configs{Inherited: pairs("cleanup.policy=delete retention.ms=604800000"), Wanted: pairs(c.wanted)}
		topic := meta.ReturnTopic{Mode: c.mode}
		topic.Settings, _ = Settings(configs, Needs{})
		topic.UnderRetention = CanPostpone(&topic, configs, []Survey{c.survey}, now)
		if applied := Applied(topic); (Values(applied, During)[RetentionMs] == nil) != c.postpones {
			t.Errorf("%s: the copy sets %v", name, applied)
		}
	}
}

func TestASubstituteNeverShortensTheRetention(t *testing.T) {
	for least, want := range map[types.Millis]string{-1: century, 400 * dayMs: century + " 315360000000 34560000000"} {
		if got := Substitutes(meta.ReturnSetting{Key: RetentionMs, During: "-1"}, least); strings.Join(got, " ") != want {
			t.Errorf("at least %d: got %v", least, got)
		}
	}
}

func TestSubstitutesOfSegmentMs(t *testing.T) {
	for own, want := range map[string]string{
		"":           "31536000000 7776000000 2592000000 604800000",
		"3600000":    "31536000000 7776000000 2592000000 604800000",
		"2592000000": "31536000000 7776000000 2592000000",
	} {
		got := Substitutes(meta.ReturnSetting{Key: SegmentMs, During: "315360000000", After: own}, -1)
		if strings.Join(got, " ") != want {
			t.Errorf("with %q as the topic's own: got %v, want %s", own, got, want)
		}
	}
}

func TestOnlyALongInheritedSegmentMsMayStay(t *testing.T) {
	lifted := meta.ReturnSetting{Key: SegmentMs, During: "315360000000"}
	for inherited, want := range map[string]bool{"604800000": true, "3600000": false, "": false} {
		if got := MayStayInherited(lifted, map[string]string{SegmentMs: inherited}); got != want {
			t.Errorf("with a default of %q: got %t", inherited, got)
		}
	}
}

func TestGapsLiftSegmentMsWithoutCompaction(t *testing.T) {
	configs := Configs{Inherited: pairs("cleanup.policy=delete segment.ms=3600000")}
	for _, gaps := range []bool{false, true} {
		settings, _ := Settings(configs, Needs{Gaps: gaps})
		if lifted := Values(settings, During)[SegmentMs] != nil; lifted != gaps {
			t.Errorf("with gaps=%t, the settings are %v", gaps, settings)
		}
	}
}
