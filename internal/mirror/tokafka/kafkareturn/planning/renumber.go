package planning

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/protocol/source"
)

func checkRenumber(env *host.Env, topics []string) error {
	if len(topics) == 0 || localstate.FeatureLevel(env) >= meta.LevelLongRunning {
		return nil
	}
	return fmt.Errorf("--renumber needs feature level %d: %w; run `tidemark cluster upgrade`",
		meta.LevelLongRunning, status.ErrState)
}

// renumbersAll reports whether a return renumbers every topic that a request names.
func renumbersAll(ret *meta.Return, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		if name == planrecord.AllTopics {
			return ret.KeepsOffsets()
		}
		return ret.Topic(name) == nil || !ret.Topic(name).Renumber
	})
}

// chooseNumbering decides whether a returned topic is renumbered, and whether that continues an aborted return.
func (p *planner) chooseNumbering(t *meta.ReturnTopic, surveys []writeback.Survey) {
	t.Renumber = planrecord.Covers(p.request.Renumber, t.Name)
	for _, s := range surveys {
		if f := s.Forecast; t.Renumber && f != nil {
			f.Bytes, f.Fillers = f.Bytes-f.Fillers, 0
		}
	}
	earlier := p.earlier(t.Name)
	if t.Recreates() || earlier == nil || !earlier.Renumber {
		return
	}
	// A rebuild has given Kafka's groups renumbered offsets even if it has copied nothing.
	begun := earlier.Mode == meta.ModeRebuild || slices.ContainsFunc(surveys, func(s writeback.Survey) bool {
		return s.Renumbered
	})
	switch {
	case !begun:
		return
	case slices.ContainsFunc(surveys, func(s writeback.Survey) bool { return s.Spoiled }):
		p.notes.AddFor(blocker("renumber-spoiled",
			"The records that an aborted return has renumbered no longer fit those here. Choose --rebuild for"), t.Name)
	case !t.Renumber:
		p.notes.AddFor(blocker("renumber-begun", "An aborted return has renumbered records at Kafka. "+
			"Continue with --renumber, or choose --rebuild, for"), t.Name)
	}
	t.Series = earlier.Series
	if t.Mode == meta.ModeAppend && earlier.Mode != meta.ModeAppend && !planrecord.Covers(p.request.Append, t.Name) {
		t.Mode = meta.ModeContinue
	}
}

// selectRenumbered marks the topics of a restore, which the request may name as they were or as they will be.
func (p *restorePlanner) selectRenumbered() error {
	for _, name := range planrecord.Named(p.query.Renumber) {
		if p.ret.Topic(name) == nil && p.ret.Topic(p.query.Prefix+name) == nil {
			return fmt.Errorf("%w: --renumber names %q, which is not one of the restored topics", mirrorconfig.ErrSpec, name)
		}
	}
	for i, t := range p.ret.Topics {
		p.ret.Topics[i].Renumber = planrecord.Covers(p.query.Renumber, t.Name) || planrecord.Has(p.query.Renumber, t.Past.Of)
	}
	p.notes.AddFor(detail("untranslated", "The preview shows the groups' offsets before their translation, in"),
		planrecord.Renumbered(p.ret)...)
	if p.to.Replace {
		p.notes.AddFor(detail("slow-abort", "After the deletion, --abort needs the time and the permissions for equal "+
			"offsets to put back"), planrecord.Renumbered(p.ret)...)
	}
	return checkRenumber(p.env, p.query.Renumber)
}

// adviseRenumbered says what applications must do before they start at Kafka, and returns the groups that must stop.
// The plan keeps the advice for its result.
func (p *planner) adviseRenumbered(offsets []meta.RestoredOffset, ungrouped, flink []string) (readers []string) {
	topics := planrecord.Renumbered(p.ret)
	if len(topics) == 0 {
		return nil
	}
	var advice note.List
	readers, streams := planrecord.RenumberedReaders(p.ret, offsets)
	advice.AddFor(note.Plain("The committed records get NEW OFFSETS, and groups' offsets are translated. "+
		"Afterwards, translate any stored outside Kafka with `tidemark mirror translate %s TOPIC:PARTITION:OFFSET`, "+
		"and delete Kafka Streams state built from", source.ShellWord(p.rec.Name)), topics...)
	advice.AddFor(note.Plain("DELETE the local state (state.dir) of these Kafka Streams applications on every "+
		"instance, before they start at Kafka"), streams...)
	advice.AddFor(note.Plain("These consumers have no group. "+
		"Stop them before the cutover, and translate any offsets that they store"), ungrouped...)
	advice.AddFor(note.Plain("A Flink savepoint has the old offsets. If these jobs read renumbered topics, "+
		"give their Kafka sources a new uid, and start them from the committed offsets"), flink...)
	findings.Record(p.ret, findings.Renumbered, advice.Messages()...)
	return readers
}

// planRenumberedClients names the applications that a return's renumbering affects.
func (p *planner) planRenumberedClients(ctx context.Context) error {
	topics := planrecord.Renumbered(p.ret)
	if len(topics) == 0 {
		return nil
	}
	found, err := p.leaders.Dispatch(ctx, p.rec.Name, tasks.Task{Kind: tasks.Clients}, nil)
	var ungrouped []string
	for _, c := range clientinfo.Merge(found.Clients) {
		reads := c.FetchedAt > 0 && c.MayUse(func(name string) bool { return planrecord.Has(topics, name) })
		if reads && !c.Member && !strings.HasSuffix(c.ClientID, "-restore-consumer") {
			ungrouped = append(ungrouped, c.ClientID+" at "+c.Host)
		}
	}
	flink, _ := opentxns.TwoPhaseIDs(ctx, p.peers, p.rec.Name) // planTwoPhase reports a failure
	readers := p.adviseRenumbered(p.moving.Translated(p.ret), ungrouped, flink)
	p.notes.Add(findings.Renumbered.For(p.ret.Notes...)...)
	p.notes.AddFor(noteStopGroups.Explains("Consumers of renumbered topics cannot move while they run. "+
		"Stop these groups for the cutover, and RESTART them at Kafka"), readers...)
	return err
}
