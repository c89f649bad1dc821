package situation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

const now = 10_000_000

type change func(*Facts)

// describe starts from a healthy mirror of three partitions.
func describe(changes ...change) *status.Situation {
	f := Facts{Now: now, Addresses: []status.Address{{Listener: "A", Protocol: "SSL", Bootstrap: "west:9093"}}, Status: &status.Status{Mirror: "dr", State: status.StateRunning}}
	for i := range int32(3) {
		f.Status.Partitions = append(f.Status.Partitions, status.PartitionStatus{Topic: "t", Partition: i, State: meta.MirrorMirroring, End: 10, Loss: &status.Loss{Known: true, SeenAt: now - 500, Ms: 500}})
	}
	for _, c := range changes {
		c(&f)
	}
	f.Status.Loss = status.SumLoss(f.Status.Partitions)
	return Describe(f)
}

func each(edit func(*status.PartitionStatus)) change {
	return func(f *Facts) {
		for i := range f.Status.Partitions {
			edit(&f.Status.Partitions[i])
		}
	}
}

func notes(list ...verdict.Note) change {
	return func(f *Facts) { f.Status.Readiness = append(f.Status.Readiness, list...) }
}

func syncsFail(f *Facts) {
	for _, area := range []verdict.Area{verdict.Topics, verdict.Settings, verdict.Groups} {
		notes(verdict.Note{Area: area, Level: verdict.Fail, Kind: verdict.Unproven, Detail: "the last sync failed: connection refused"})(f)
	}
}

func outage(f *Facts) {
	f.Status.FailingMs, f.Status.Reason, f.Status.WayOut = 47_100, "connection refused", "start it"
	each(func(p *status.PartitionStatus) {
		p.Reason = fmt.Sprint("SOURCE_UNREACHABLE: broker ", p.Partition, ": connection refused")
	})(f)
	syncsFail(f)
}

func failedOver(f *Facts) {
	f.Status.State = status.StateStopped
	each(func(p *status.PartitionStatus) { p.Promotion = &status.Promotion{LastMirroredOffset: 8} })(f)
	f.Nodes = []status.Activity{{SourceError: "connection refused", Producers: []string{"a", "b"}}, {Producers: []string{"a"}, Consumers: []string{"c"}}}
	syncsFail(f)
}

func back(kind string, old status.OldSource) change {
	return func(f *Facts) {
		failedOver(f)
		f.Nodes[1].Source = kind
		each(func(p *status.PartitionStatus) { p.OldSource = &old })(f)
	}
}

func returning(r status.ReturnStatus) change {
	r.Mirror, r.Bootstrap, r.StartedAt = "dr", []string{"kafka:9092"}, now-60_000
	var review status.Review
	for reason, tails := range map[string][]status.SavedTail{
		returnapi.WaitsUndelivered: r.Unrecovered, returnapi.WaitsReview: r.Withheld, returnapi.WaitsOutput: r.Rewritten,
	} {
		for _, t := range tails {
			review.Entries = append(review.Entries, status.ReviewEntry{SavedTail: t, Reason: reason})
		}
	}
	r.Review = NewReview(&r, review, nil)
	return func(f *Facts) { f.Return, f.ReturnedAt = &r, now-1000 }
}

func splitBrain(f *Facts) {
	f.Status.Partitions[0].SplitBrain, f.Status.Partitions[0].Reason = &status.SplitBrainAlarm{}, "SPLIT_BRAIN: offsets 8 to 9"
}

func behind(f *Facts) {
	each(func(p *status.PartitionStatus) { p.LagRecords, p.Loss.Records, p.Loss.Ms = 100, 100, 95_000 })(f)
	notes(verdict.Note{Area: verdict.Data, Level: verdict.Fail, Kind: verdict.Lagging, Detail: "behind"})(f)
}

func mistake(f *Facts) {
	f.Nodes = append(f.Nodes, status.Activity{Change: &status.DestructiveChange{At: now - 90_000, Topic: "t", Detail: "deleted"}})
}

func restoring(halted string) change {
	return func(f *Facts) {
		f.SourceRestore = &status.ReturnStatus{Phase: meta.ReturnCopying, Copied: 1, Total: 4, Halted: halted}
	}
}

func TestSituations(t *testing.T) {
	tail, done := back(status.SourceKafka, status.OldSource{Unmirrored: 26}), status.ReturnStatus{Phase: meta.ReturnDone}
	rebuilt := status.ReturnStatus{Phase: meta.ReturnDone, Unrecovered: []status.SavedTail{{Topic: "t", Records: 82}}}
	for _, c := range []struct {
		changes                   []change
		state, happening, command string
		level                     verdict.Level
		operations                string
		causes                    int
	}{
		{nil, "healthy", "mirroring 3 partitions", "", verdict.Pass, "drill verify failover switchover", 0},
		{[]change{behind}, "lagging", "95 s behind", "status dr --watch", verdict.Fail, "drill verify failover switchover", 0},
		{[]change{syncsFail}, "not-ready", "1 problem", "", verdict.Fail, "drill verify failover switchover", 1},
		{[]change{func(f *Facts) { f.Status.State = status.StatePaused }, syncsFail}, "paused", "paused", "resume dr", verdict.Warn, "drill failover", 0},
		{[]change{outage}, "source-down", "unavailable for 47 s", "failover dr", verdict.Fail, "failover drill", 1},
		{[]change{outage, func(f *Facts) { f.Status.TransactionalGroups = []status.TransactionalGroup{{Group: "eos"}} }},
			"source-down", "", "failover dr", verdict.Fail, "failover drill", 1},
		{[]change{failedOver}, "failed-over", "3 partitions are writable", "clients dr", verdict.Warn, "return", 0},
		{[]change{failedOver, func(f *Facts) { f.Status.Partitions[1].NotWritable = "DISK_FULL: a" }}, "failing-over", "Only 2 of 3", "failover dr", verdict.Fail, "failover", 1},
		{[]change{tail, func(f *Facts) {
			f.Secured = true
		}}, "source-back", "", "--dry-run --admin-config admin.properties", verdict.Warn, "return rollback fence", 0},
		{[]change{tail}, "source-back", "up to 78 records exist only at Kafka", "return dr --dry-run", verdict.Warn, "return rollback fence", 0},
		{[]change{back(status.SourceTidemark, status.OldSource{})}, "source-back", "the old source is available", "--source west:9093 --no-start && tidemark mirror failback dr-back", verdict.Warn, "rollback", 0},
		{[]change{back(status.SourceTidemark, status.OldSource{Mirror: true})}, "failed-over", "the old source mirrors it", "", verdict.Pass, "", 0},
		{[]change{tail, splitBrain}, "split-brain", "writes to 1 partition", "fence dr", verdict.Fail, "return rollback fence", 1},
		{[]change{outage, func(f *Facts) { f.SourceRejects = true }},
			"not-ready", "is running", "alter dr --source-config FILE", verdict.Fail, "drill failover", 1},
		{[]change{tail, splitBrain, func(f *Facts) { f.SourceFenced, f.Nodes[0].FenceFault = true, "removed" }},
			"split-brain", "has accepted writes", "fence dr", verdict.Fail, "return rollback fence", 2},
		{[]change{tail, splitBrain, func(f *Facts) { f.SourceFenced = true }}, "source-back", "78 records", "return dr --dry-run", verdict.Warn, "return rollback", 0},
		{[]change{tail, returning(status.ReturnStatus{Phase: meta.ReturnCopying, Copied: 2, Total: 6})}, "returning", "2 of 6 offsets", "--status", verdict.Warn, "abort-return", 0},
		{[]change{tail, returning(status.ReturnStatus{Phase: meta.ReturnVerifying, CopyOnly: true, CaughtUp: true})}, "returning", "caught up", "return dr", verdict.Warn, "resume-return abort-return", 0},
		{[]change{tail, returning(status.ReturnStatus{Phase: meta.ReturnVerifying, CopyOnly: true, Halted: "denied"})}, "halted", "halted", "return dr --copy-only", verdict.Fail, "resume-return abort-return", 1},
		{[]change{tail, returning(status.ReturnStatus{Phase: meta.ReturnVerifying, Halted: "t-0: x", HaltCode: meta.HaltInterference})}, "halted", "halted", "return dr --abort", verdict.Fail, "abort-return", 1},
		{
			[]change{tail, returning(status.ReturnStatus{Phase: meta.ReturnAborting, Halted: "x", HaltCode: meta.HaltInterference})},
			"halted", "aborting", "return dr --abort --force", verdict.Fail, "abort-return", 1,
		},
		{[]change{tail, returning(status.ReturnStatus{Phase: meta.ReturnRestoring, Halted: "x"})}, "halted", "restoring", "return dr", verdict.Fail, "resume-return", 1},
		{[]change{returning(done)}, "standby-again", "is its standby", "", verdict.Pass, "drill verify failover switchover", 0},
		{[]change{returning(done), behind}, "standby-again", "catching up", "wait dr", verdict.Warn, "drill verify failover switchover", 0},
		{[]change{returning(done), func(f *Facts) { f.ReturnedAt -= returnShown }}, "healthy", "", "", verdict.Pass, "drill verify failover switchover", 0},
		{[]change{returning(done), outage}, "source-down", "", "failover dr", verdict.Fail, "failover drill", 1},
		{[]change{mistake}, "destructive-change", "90 s ago", "history dr", verdict.Warn, "restore drill verify failover switchover", 0},
		{[]change{mistake, func(f *Facts) { f.RestoredAt = now }}, "healthy", "", "", verdict.Pass, "drill verify failover switchover", 0},
		{[]change{mistake, outage}, "source-down", "", "failover dr", verdict.Fail, "failover drill", 2},
		{[]change{mistake, func(f *Facts) { f.Copying = []string{"old."} }}, "restoring", "prefix old.", "history dr", verdict.Warn, "drill verify failover switchover", 0},
		{[]change{mistake, restoring(""), each(func(p *status.PartitionStatus) { p.Reason = "TOPIC_ID_MISMATCH: new" })}, "restoring", "1 of 4 offsets", "restore dr --to-source --status", verdict.Warn, "restore", 0},
		{[]change{restoring("denied")}, "halted", "restore at the source has halted", "restore dr --to-source --status", verdict.Fail, "restore", 1},
		{[]change{restoring(""), outage}, "source-down", "", "failover dr", verdict.Fail, "failover drill", 2},
		{[]change{returning(status.ReturnStatus{Phase: meta.ReturnDone, Rewritten: rebuilt.Unrecovered})},
			"standby-again", "is its standby", "return dr --status", verdict.Warn, "drill verify failover switchover", 0},
		{[]change{returning(status.ReturnStatus{Phase: meta.ReturnDone, Withheld: rebuilt.Unrecovered})},
			"standby-again", "is its standby", "return dr --status", verdict.Warn, "drill verify failover switchover", 0},
		{[]change{returning(status.ReturnStatus{Phase: meta.ReturnDone, Unrecovered: rebuilt.Unrecovered, Secured: true})},
			"standby-again", "", "--command-config admin.properties",
			verdict.Warn, "drill verify failover switchover", 0},
		{[]change{returning(status.ReturnStatus{Phase: meta.ReturnDone, Unrecovered: rebuilt.Unrecovered, Stranded: []string{"app"}})}, "standby-again", "have not left", "", verdict.Fail, "drill verify failover switchover", 1},
		{[]change{returning(status.ReturnStatus{Phase: meta.ReturnDone, RouteError: "exit 1"})}, "standby-again", "have not left", "route dr", verdict.Fail, "drill verify failover switchover", 0},
		{[]change{returning(rebuilt)},
			"standby-again", "is its standby", "vault replay --return dr --bootstrap kafka:9092",
			verdict.Warn, "drill verify failover switchover", 0},
	} {
		s := describe(c.changes...)
		if s.State != c.state || s.Level != c.level || !strings.Contains(s.Happening, c.happening) || !strings.HasSuffix(s.Command, c.command) || (s.Command == "") != (c.command == "") ||
			strings.Join(s.Operations, " ") != c.operations || len(s.Causes) != c.causes {
			t.Errorf("want %s with %q:\n%+v", c.state, c.happening, s)
		}
		if s.Happening == "" || s.Risk == "" || s.Next == "" || s.Suggested != "" && !slices.Contains(s.Operations, s.Suggested) {
			t.Errorf("%s is incomplete: %+v", c.state, s)
		}
	}
}

func TestClientsAreCountedOnce(t *testing.T) {
	if p := describe(failedOver).Primary; p.Producers != 2 || p.Consumers != 1 || p.Written != 6 || len(p.Addresses) != 1 {
		t.Errorf("%+v", p)
	}
}

func TestEachCauseIsStatedOnce(t *testing.T) {
	s := describe(each(func(p *status.PartitionStatus) {
		p.Reason = cmp.Or(when(p.Partition == 0, "TOPIC_ID_MISMATCH: recreated"), fmt.Sprint("SOURCE_GAP: ", p.Partition))
	}), notes(verdict.Note{Area: verdict.Data, Level: verdict.Fail, Kind: verdict.Unproven, Detail: "t-0: FAILED", Summary: true}),
		func(f *Facts) {
			f.Status.Switchover = &status.SwitchoverStatus{State: meta.SwitchOver, Message: "switchover 3 was canceled"}
		})
	var got []string
	for _, c := range s.Causes {
		got = append(got, c.Subject+"|"+c.Detail)
	}
	want := []string{"t-0|TOPIC_ID_MISMATCH: recreated", "2 partitions, such as t-1|SOURCE_GAP: 1", "switchover|switchover 3 was canceled"}
	if !slices.Equal(got, want) || !strings.Contains(s.Causes[1].Fix, "`tidemark mirror accept-gap dr --topic=t`") {
		t.Errorf("%+v", s.Causes)
	}
}

func TestASwitchoverIsNotCalledAFailover(t *testing.T) {
	s := describe(failedOver, func(f *Facts) { f.SwitchedOver = true })
	if s.State != status.SituationFailedOver || !strings.HasPrefix(s.Happening, "Switched over") || strings.Contains(s.Risk, "not here") {
		t.Errorf("got %+v", s)
	}
}

func TestABlockedPreviewShowsUntilALaterOneIsNot(t *testing.T) {
	previewed := func(node int, p status.LastPreview) change {
		return func(f *Facts) { f.Nodes[node].Preview = &p }
	}
	blocked := previewed(0, status.LastPreview{At: now - 5000, Blockers: 2, Blocker: "A transaction hangs."})
	kafka := back(status.SourceKafka, status.OldSource{})
	s := describe(kafka, blocked)
	if want := "blocked when it was previewed 5 s ago: A transaction hangs. The preview lists 1 more."; !strings.Contains(fmt.Sprint(s.Causes), want) || !strings.Contains(s.Next, "blocked") {
		t.Errorf("got %+v", s)
	}
	if s := describe(kafka, blocked, previewed(1, status.LastPreview{At: now - 1000})); strings.Contains(fmt.Sprint(s), "blocked") {
		t.Errorf("after a preview that passed on another node: %+v", s)
	}
}

func TestAReturnNamesTheClusterThatItGoesTo(t *testing.T) {
	copying := describe(back(status.SourceKafka, status.OldSource{}), returning(status.ReturnStatus{Phase: meta.ReturnCopying}))
	if !strings.HasPrefix(copying.Happening, "Returning to Kafka at kafka:9092") || !strings.HasPrefix(copying.Risk, "This cluster is still the primary.") {
		t.Errorf("during the copy: %+v", copying)
	}
	done := describe(returning(status.ReturnStatus{Phase: meta.ReturnDone}))
	if !strings.HasPrefix(done.Happening, "Kafka at kafka:9092 is the primary,") || !strings.Contains(done.Next, "clients") {
		t.Errorf("afterwards: %+v", done)
	}
}

func TestTheFixForADeletedTopicBeginsWithTheNextStep(t *testing.T) {
	for reason, kept := range map[string]bool{"SOURCE_TOPIC_GONE: deleted": true, "TOPIC_ID_MISMATCH: recreated": false} {
		s := describe(mistake, each(func(p *status.PartitionStatus) { p.Reason, p.Kept = reason, kept }))
		_, commands, _ := strings.Cut(s.Causes[0].Fix, "`")
		if !strings.HasPrefix(commands, "tidemark mirror history dr`") || kept && s.Command != "tidemark mirror history dr" {
			t.Errorf("%s: %+v", reason, s)
		}
	}
}

func TestAReturnLeadsWithThePrimaryWhateverTheSyncsHaveFound(t *testing.T) {
	unenforced := verdict.Note{Area: verdict.ACLs, Level: verdict.Fail, Detail: "not enforced"}
	s := describe(returning(status.ReturnStatus{Phase: meta.ReturnDone}), syncsFail, notes(unenforced), func(f *Facts) {
		f.Status.Partitions = nil
	})
	if !strings.HasPrefix(s.Happening, "Kafka at kafka:9092 is the primary, ") || s.State != status.SituationNotReady {
		t.Errorf("%+v", s)
	}
	for _, c := range s.Causes {
		if (c.Level == verdict.Fail) != (c.Detail == unenforced.Detail) {
			t.Errorf("%+v", c)
		}
	}
}

func TestALeaderChangeAtTheSourceIsNoProblemUntilItLasts(t *testing.T) {
	moved := each(func(p *status.PartitionStatus) { p.Reason, p.Loss.SeenAt = "SOURCE_LEADER_MOVED: fenced", now-8000 })
	for level, want := range map[verdict.Level]string{verdict.Warn: status.SituationHealthy,
		verdict.Fail: status.SituationNotReady} {
		s := describe(moved, notes(verdict.Note{Area: verdict.Data, Level: level, Kind: verdict.Unproven, Summary: true}))
		if s.State != want || level == verdict.Fail && !strings.Contains(s.Causes[0].Fix, "advertised address") {
			t.Errorf("%s: %+v", level, s)
		}
	}
}

func TestTheAdviceForARejectedLoginDependsOnTheOtherPartitions(t *testing.T) {
	const rejected = "SOURCE_AUTHENTICATION: kafka-3:9093: SASL: refused"
	inContact := each(func(p *status.PartitionStatus) { p.Loss.SeenAt = now })
	one := describe(inContact, func(f *Facts) { f.Status.Partitions[0].Reason = rejected })
	all := describe(inContact, each(func(p *status.PartitionStatus) { p.Reason = rejected }))
	if fix := one.Causes[0].Fix; !strings.Contains(fix, "repair that broker") {
		t.Errorf("with one rejected partition: %s", fix)
	}
	if fix := all.Causes[0].Fix; strings.Contains(fix, "repair that broker") || !strings.Contains(fix, "mirror alter") {
		t.Errorf("with all partitions rejected: %s", fix)
	}
}

func TestTheHeadingKeepsTheReadiness(t *testing.T) {
	ready := describe()
	for _, c := range []change{mistake, func(f *Facts) { f.Copying = []string{"old."} }} {
		s := describe(c)
		if !strings.HasPrefix(s.Happening, ready.Happening+". ") || !strings.HasSuffix(s.Risk, ready.Risk) {
			t.Errorf("%+v", s)
		}
	}
}

func TestAReturnSaysWhatTheRouteHookHasDone(t *testing.T) {
	for _, c := range []struct {
		route *status.Route
		want  string
	}{
		{nil, "Move the clients"},
		{&status.Route{Target: meta.RouteStandby, State: meta.RouteDone, At: now}, "Move the clients"},
		{&status.Route{Target: meta.RouteSource, State: meta.RouteDone, At: now - 90_000}, "Move the clients"},
		{&status.Route{Target: meta.RouteSource, State: meta.RoutePending, At: now}, "Wait for the route hook"},
		{&status.Route{Target: meta.RouteSource, State: meta.RouteDone, At: now}, "The route hook has moved"},
		{&status.Route{Target: meta.RouteSource, State: meta.RouteFailed, At: now}, "The route hook has failed"},
	} {
		routed := func(f *Facts) { f.Status.Route = c.route }
		s := describe(returning(status.ReturnStatus{Phase: meta.ReturnMirroring}), routed)
		if !strings.HasPrefix(s.Next, c.want) {
			t.Errorf("with the route %+v, the next step is %q", c.route, s.Next)
		}
	}
}
