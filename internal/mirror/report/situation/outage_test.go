package situation

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func leaderless(f *Facts) {
	p := &f.Status.Partitions[0]
	p.State, p.Reason, p.Loss.SeenAt = meta.MirrorFailed, "SOURCE_NO_LEADER: offline", now-300_000
}

func health(h status.SourceHealth) change {
	return func(f *Facts) { f.Nodes = append(f.Nodes, status.Activity{Health: &h}) }
}

func observed(o status.Outage) change {
	return health(status.SourceHealth{Responds: true, Outages: []status.Outage{o}})
}

func TestTheSourcesTroubleIsToldFromTheStandbys(t *testing.T) {
	cutOff := health(status.SourceHealth{Node: 2, Outages: []status.Outage{{Kind: status.OutageUnreachable, Since: now - 6000}}})
	internal := observed(status.Outage{Kind: status.OutageNoLeader, Internal: 12, Since: now - 60_000})
	stopped := observed(status.Outage{Kind: status.OutageUnresponsive, Brokers: []types.BrokerID{3}, Since: now - 60_000})
	transactional := func(f *Facts) { f.Status.TransactionalGroups = []status.TransactionalGroup{{Group: "eos"}} }
	gap := func(f *Facts) {
		f.Status.Partitions[1].State, f.Status.Partitions[1].Reason = meta.MirrorFailed, "SOURCE_GAP: offsets 1 to 5"
	}
	lost := func(f *Facts) {
		f.Owed = []status.OwedEntry{{Entry: "e", Topic: "t", Records: 1, Reason: status.OwedLostAtSource}}
	}
	waiting := func(f *Facts) { f.Status.Partitions[0].Loss.SeenAt = now - 14_000 }
	paused := func(f *Facts) { f.Status.Partitions[1].State = meta.MirrorPaused }
	moving := func(f *Facts) { f.Status.Partitions[0].Reason = "SOURCE_UNREACHABLE: connection refused" }
	neverReached := func(f *Facts) { f.Status.Partitions[0].Loss = &status.Loss{SeenAt: types.NoTimestamp} }
	for name, c := range map[string]struct {
		changes     []change
		state, text string
	}{
		"an older node reports no outages": {[]change{leaderless}, "source-degraded", "1 of 3 partitions has had no leader for 300 s"},
		"each node counts the same": {
			[]change{leaderless, internal, internal}, "source-degraded", "and 12 internal partitions have",
		},
		"only coordinators are down": {[]change{internal}, "source-degraded", "last mirrored offsets"},
		"failed syncs follow from it": {
			[]change{leaderless, syncsFail}, "source-degraded", "unless a route hook moves them. tidemark",
		},
		"the standby has a problem too": {[]change{leaderless, gap}, "source-degraded", "also has 1 problem of its own"},
		"a failed partition is not safe": {
			[]change{leaderless, gap}, "source-degraded", "In 1 partition, a failover loses nothing",
		},
		"a large lag is not safe": {[]change{leaderless, behind}, "source-degraded", "up to 200 records behind"},
		"a paused partition is not safe": {
			[]change{leaderless, paused}, "source-degraded", "In 1 partition, a failover loses nothing",
		},
		"records that Kafka has lost": {[]change{internal, lost}, "source-degraded", "They stay in the vault"},
		"transactions":                {[]change{leaderless, transactional}, "source-degraded", "failover dr"},
		"soon after a return": {
			[]change{leaderless, returning(status.ReturnStatus{Phase: meta.ReturnDone})}, "source-degraded", "",
		},
		"a broker that leads nothing":     {[]change{stopped}, "healthy", ""},
		"a broker that groups need":       {[]change{stopped, syncsFail}, "source-degraded", "no response from broker 3 for 60 s"},
		"a fetch that waits for it":       {[]change{stopped, waiting}, "source-degraded", "1 of 3 partitions has had no response"},
		"a leader that is moving":         {[]change{moving}, "healthy", ""},
		"a leader that was never reached": {[]change{moving, neverReached}, "not-ready", ""},
		"one node is cut off": {
			[]change{outage, cutOff, health(status.SourceHealth{Responds: true})}, "not-ready", "broker 2 of this cluster cannot reach it",
		},
		"fetches outrank a slow ping": {[]change{cutOff}, "healthy", ""},
	} {
		s := describe(c.changes...)
		if text := fmt.Sprintln(s.Happening, s.Risk, s.Next, s.Command); s.State != c.state || !strings.Contains(text, c.text) {
			t.Errorf("%s: want %s with %q, got %s: %s", name, c.state, c.text, s.State, text)
		}
	}
}

// Each case is a situation, and what doing its next step changes in the facts.
func TestDoingTheNextStepChangesIt(t *testing.T) {
	state := func(state string) change { return func(f *Facts) { f.Status.State = state } }
	returned := func(r status.ReturnStatus) change {
		r.Phase = meta.ReturnDone
		return returning(r)
	}
	route := func(state string) change {
		return func(f *Facts) { f.Status.Route = &status.Route{Target: meta.RouteStandby, State: state} }
	}
	previewed := func(blockers int) change {
		return func(f *Facts) { f.Nodes[0].Preview = &status.LastPreview{At: now - 1000, Blockers: blockers} }
	}
	heal := each(func(p *status.PartitionStatus) { p.Reason, p.State, p.NotWritable = "", meta.MirrorMirroring, "" })
	noFindings := func(f *Facts) { f.Status.Readiness = nil }
	noClients := func(f *Facts) { f.Nodes = []status.Activity{{SourceError: "refused"}} }
	kafka, tidemark := back(status.SourceKafka, status.OldSource{SeenAt: now}), back(status.SourceTidemark, status.OldSource{SeenAt: now})
	writes := func(f *Facts) { f.Status.Partitions[0].SplitBrain = &status.SplitBrainAlarm{LastAt: now - 1000} }
	quiet := func(f *Facts) { f.Status.Partitions[0].SplitBrain.LastAt = now - status.SplitBrainQuiet }
	followed := func(f *Facts) { // except for a topic that the old source has deleted
		back(status.SourceTidemark, status.OldSource{Mirror: true})(f)
		f.Status.Partitions[2].OldSource = nil
	}
	justNow := func(f *Facts) { f.Status.Partitions[0].Loss.SeenAt = now - 6000 }
	cutOff := health(status.SourceHealth{Node: 2, Outages: []status.Outage{{Kind: status.OutageUnreachable}}})
	reconnected := func(f *Facts) {
		f.Status.FailingMs, f.Nodes = 0, nil
		heal(f)
	}
	fenced := each(func(p *status.PartitionStatus) { p.Reason = fencedReason })
	mirrorsAgain := func(f *Facts) { f.Status = &status.Status{Mirror: "dr", State: status.StateRunning} }
	rebuilt := func(f *Facts) { f.Rebuilt = 1 }
	tail := []status.SavedTail{{Topic: "t", Records: 1}}
	copying := func(r status.ReturnStatus) change {
		r.Phase = meta.ReturnCopying
		return returning(r)
	}
	for name, c := range map[string]struct {
		before []change
		step   change
	}{
		"start":                   {[]change{state(status.StateCreated)}, state(status.StateRunning)},
		"resume":                  {[]change{state(status.StatePaused)}, state(status.StateRunning)},
		"accept a warning":        {[]change{notes(verdict.Note{Area: verdict.Disk, Level: verdict.Warn})}, noFindings},
		"fix a cause":             {[]change{syncsFail}, noFindings},
		"catch up":                {[]change{behind}, noFindings},
		"repair the source":       {[]change{leaderless}, heal},
		"fail over from a part":   {[]change{leaderless}, failedOver},
		"fail over":               {[]change{outage}, failedOver},
		"repair the old source":   {[]change{kafka, observed(status.Outage{Kind: status.OutageNoController})}, kafka},
		"wait for an election":    {[]change{leaderless, justNow}, leaderless},
		"repair the network":      {[]change{outage, cutOff, health(status.SourceHealth{Responds: true})}, reconnected},
		"correct the credentials": {[]change{outage, func(f *Facts) { f.SourceRejects = true }}, reconnected},
		"take over after a fence": {[]change{failedOver, fenced}, mirrorsAgain},
		"restart an ended mirror": {[]change{failedOver, func(f *Facts) { f.Status.Partitions = nil }}, mirrorsAgain},
		"repeat the failover":     {[]change{failedOver, func(f *Facts) { f.Status.Partitions[0].NotWritable = "DISK_FULL" }}, heal},
		"move the clients":        {[]change{failedOver, noClients}, failedOver},
		"run the hook":            {[]change{failedOver, route(meta.RouteFailed)}, route(meta.RouteDone)},
		"stop Kafka's producers":  {[]change{kafka, writes}, quiet},
		"stop the old source's":   {[]change{tidemark, writes}, quiet},
		"stop them without fence": {
			[]change{kafka, writes, func(f *Facts) { f.SourceFenced, f.Nodes[0].FenceFault = true, "removed" }}, quiet,
		},
		"stop them for one topic": {[]change{kafka, state(status.StateRunning), writes}, quiet},
		"fence":                   {[]change{kafka, writes}, func(f *Facts) { f.SourceFenced = true }},
		"preview":                 {[]change{kafka}, previewed(0)},
		"preview with a blocker":  {[]change{kafka}, previewed(1)},
		"unblock":                 {[]change{kafka, previewed(1)}, previewed(0)},
		"preview after a rebuild": {[]change{failedOver, rebuilt}, previewed(0)},
		"return":                  {[]change{kafka, previewed(0)}, copying(status.ReturnStatus{})},
		"resume the return":       {[]change{kafka, copying(status.ReturnStatus{Halted: "denied"})}, copying(status.ReturnStatus{})},
		"cut over": {
			[]change{copying(status.ReturnStatus{CopyOnly: true, CaughtUp: true})}, returned(status.ReturnStatus{}),
		},
		"fail back":             {[]change{tidemark}, followed},
		"move stranded clients": {[]change{returned(status.ReturnStatus{Stranded: []string{"app"}})}, returned(status.ReturnStatus{})},
		"replay":                {[]change{returned(status.ReturnStatus{Unrecovered: tail})}, returned(status.ReturnStatus{})},
		"restore":               {[]change{mistake}, func(f *Facts) { f.RestoredAt = now }},
		"resume the restore":    {[]change{restoring("denied")}, restoring("")},
	} {
		before, after := describe(c.before...), describe(append(c.before, c.step)...)
		if before.Next == after.Next {
			t.Errorf("%s: the next step is still %q", name, after.Next)
		}
	}
}

func TestASplitBrainDoesNotEndBetweenTwoSlowChecks(t *testing.T) {
	s := describe(back(status.SourceKafka, status.OldSource{SeenAt: now - 59_000}), func(f *Facts) {
		f.Status.Partitions[0].SplitBrain = &status.SplitBrainAlarm{LastAt: now - 59_000}
	})
	if s.State != status.SituationSplitBrain {
		t.Errorf("%+v", s)
	}
}
