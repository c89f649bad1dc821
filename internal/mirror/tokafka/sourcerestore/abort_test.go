package sourcerestore

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/asclient"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
)

func replacement(phase meta.ReturnPhase) *meta.Return {
	return &meta.Return{Phase: phase, Topics: []meta.ReturnTopic{{Name: "t"}}, ToSource: &meta.ToSource{Replace: true, Changed: true}}
}

func TestAnAbortThatLeavesBrokenTopicsSaysSo(t *testing.T) {
	for name, c := range map[string]struct {
		phase                    meta.ReturnPhase
		undo, halted, code       string
		incomplete, dropsOldCopy bool
	}{
		"an undo follows":             {phase: meta.ReturnCopying, undo: meta.UndoPossible},
		"a plan without an undo":      {phase: meta.ReturnCopying, incomplete: true},
		"a failed check":              {phase: meta.ReturnMirroring, undo: meta.UndoPossible, halted: "x", code: meta.HaltOutcome, incomplete: true},
		"a failed check without code": {phase: meta.ReturnMirroring, halted: "x", incomplete: true},
		"a complete restore":          {phase: meta.ReturnMirroring, undo: meta.UndoPossible, dropsOldCopy: true},
	} {
		ret := replacement(c.phase)
		ret.Undo, ret.Halted, ret.HaltCode = c.undo, c.halted, c.code
		BeginAbort("m", ret, false)
		if (len(ret.Earlier) > 0) != c.incomplete || strings.Contains(strings.Join(ret.Notes, " "), "drop-kept") != c.dropsOldCopy {
			t.Errorf("%s: %d incomplete topics, and the notes %q", name, len(ret.Earlier), ret.Notes)
		}
	}
}

func TestTheCopyThatAnUndoNeedsKeepsItsRecords(t *testing.T) {
	for phase, want := range map[meta.ReturnPhase]bool{meta.RestoreStaging: true, meta.ReturnAborting: true,
		meta.ReturnCopying: true, meta.ReturnDone: false, meta.ReturnAborted: false} {
		rec := meta.MirrorRecord{SourceRestore: replacement(phase)}
		if rec.NeedsRecordsOf("t") != want || rec.NeedsRecordsOf("other") {
			t.Errorf("in the phase %s, the replaced topic's protection is not %v", phase, want)
		}
	}
}

func TestAnUndoDoesNotExposeACompactedTopicToRetention(t *testing.T) {
	topic := meta.ReturnTopic{Partitions: []meta.ReturnPartition{{Goal: 10}}, Settings: []meta.ReturnSetting{
		{Key: writeback.CleanupPolicy, Before: "compact", During: "delete", After: "compact"},
		{Key: writeback.RetentionMs, During: "-1"},
		{Key: writeback.TimestampType, Before: "LogAppendTime", During: "CreateTime", After: "LogAppendTime"},
	}}
	got := simplified(topic)
	if got[0].During != "compact" || got[1].During != "" || got[2].During != "CreateTime" {
		t.Errorf("got %+v", got)
	}
	topic.Partitions[0].Trim = 5
	if got = simplified(topic); got[0].During != "delete" || got[1].During != "" {
		t.Errorf("padding needs the policy delete, but got %+v", got)
	}
	if avoidsCompaction(got) {
		t.Error("compaction would start during the copy")
	}
	topic.Settings = append(topic.Settings, meta.ReturnSetting{Key: writeback.CompactionLag, During: "9223372036854775807"})
	if sharedsteps.IsExposed(topic.Settings) || !sharedsteps.IsExposed(simplified(topic)) {
		t.Error("the policy delete must end after the padding exactly if retention applies")
	}
}

func TestWhichTopicsCanTakeTheirOwnPolicyBeforeTheCopy(t *testing.T) {
	const forever = "9223372036854775807"
	for name, settings := range map[string][]meta.ReturnSetting{
		"an empty policy":       {{Key: writeback.CleanupPolicy, During: "delete", EmptyAfter: true}},
		"an unfinished restore": {{Key: writeback.CleanupPolicy, During: "delete", After: "compact"}, {Key: writeback.CompactionLag, During: forever, After: forever}},
	} {
		if !sharedsteps.IsExposed(settings) || !avoidsCompaction(settings) {
			t.Errorf("%s: the topic stays under retention", name)
		}
	}
}

func TestARepeatedAbortTriesThePlannedSettingsAgain(t *testing.T) {
	planned := []meta.ReturnSetting{{Key: writeback.RetentionMs, During: "-1"}}
	padded := []meta.ReturnPartition{{ClientPartition: meta.ClientPartition{Trim: 5}}}
	expired := checkStarts(meta.ReturnTopic{Partitions: padded}, meta.SavedTopic{Starts: []types.Offset{6}})
	for _, c := range []struct {
		phase   meta.ReturnPhase
		cause   error
		retries bool
	}{
		{meta.ReturnPreparing, halts.Errorf(meta.HaltRefused, "no"), true},
		{meta.ReturnVerifying, expired, true},
		{meta.ReturnCopying, halts.Errorf(meta.HaltRefused, "no"), true},
		{meta.ReturnVerifying, halts.Errorf(meta.HaltRefused, "no"), false}, // the topic keeps the settings that it has
	} {
		ret := replacement(c.phase)
		ret.Undo, ret.Topics[0].Rejected = meta.UndoRunning, planned
		running.Halt(ret, c.cause)
		BeginAbort("m", ret, false)
		if slices.Equal(ret.Topics[0].Settings, planned) != c.retries {
			t.Errorf("after a halt in the phase %s, the settings are %v", c.phase, ret.Topics[0].Settings)
		}
		if recreates := ret.Phase == meta.ReturnSaving; recreates != c.retries {
			t.Errorf("after a halt in the phase %s, it resumes with %s", c.phase, ret.Phase)
		}
	}
}

func TestForcingAnAbortSaysWhatItLeaves(t *testing.T) {
	ret := replacement(meta.ReturnCopying)
	ret.Undo = meta.UndoPossible
	BeginAbort("m", ret, false)
	BeginAbort("m", ret, true)
	BeginAbort("m", ret, true)
	if len(ret.Earlier) != 1 || len(ret.Notes) != 1 || !strings.Contains(ret.Notes[0], "INCOMPLETE") {
		t.Errorf("got %d incomplete topics and the notes %q", len(ret.Earlier), ret.Notes)
	}
}

func TestARestoreLeavesATopicThatWasReplacedSinceItsPreview(t *testing.T) {
	previewed, other := meta.SavedTopic{ID: types.TopicID{1}}, meta.SavedTopic{ID: types.TopicID{2}}
	op := &running.Operation{Ret: replacement(meta.ReturnSaving)}
	d := &driver{Copier: &asclient.Copier{Steps: &sharedsteps.Steps{Operation: op}}}
	d.Ret.ToSource.Changed, d.Ret.Topics[0].Past = false, &meta.PastTopic{Old: &meta.OldTopic{Span: previewed}}
	if err := d.checkPlanned(map[string]meta.SavedTopic{"t": previewed}); err != nil {
		t.Error(err)
	}
	if err := d.checkPlanned(map[string]meta.SavedTopic{"t": other}); !halts.IsPermanent(err) {
		t.Errorf("got %v, want a halt", err)
	}
}
