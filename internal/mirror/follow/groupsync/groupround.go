package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// groupRound is one poll of the source's groups. A group or broker that fails does not stop the others.
type groupRound struct {
	*Syncer
	number uint64
	// final is a switchover's last round, which waits for offsets in open transactions.
	final bool
	// unlisted is why a broker has not listed its groups.
	unlisted error

	idle                                map[string]bool // groups without members
	committedTopics                     map[string]bool
	visible                             int
	filtered, streams, denied, withheld []string
	// share are the share groups that are copied, sorted.
	share []string
	// configuredOnly are the groups that have settings, and that the source does not list.
	configuredOnly []string
	faults         []error
}

// faultsShown bounds the failures in a round's error.
const faultsShown = 5

// sync runs one round and reports whether any broker listed its groups.
func (g *Syncer) sync(ctx context.Context, final bool) (reached bool, err error) {
	r := &groupRound{Syncer: g, number: g.rounds.Add(1), final: final, idle: map[string]bool{}, committedTopics: map[string]bool{}}
	began := g.link.Node.Now()
	listed, err := g.link.Client.Groups(ctx)
	if err != nil && len(listed) == 0 {
		r.repeatLeftDeletions(ctx)
		return false, err
	}
	r.unlisted = err
	names := r.selectGroups(listed)
	if r.fail(err); err == nil {
		g.forgetOthers(names, r.number)
		g.noteContact(began)
		g.link.Past.SeeGroupList(g.link.Name, names)
	}
	g.beginRound()
	if len(names) > 1 { // the deletion of a single group never looks like a loss
		g.watchOffsetsTopic(ctx)
	}
	r.fail(r.copyShareSettings(ctx, listed))
	for chunk := range slices.Chunk(slices.DeleteFunc(slices.Clone(names), r.isShare), groupsPerRound) {
		r.fail(r.copyGroups(ctx, chunk, r.fetchCommitted))
	}
	for chunk := range slices.Chunk(r.share, groupsPerRound) { // last, because Kafka may take long to describe them
		r.fail(r.copyGroups(ctx, chunk, r.fetchStartOffsets))
	}
	if r.unlisted == nil {
		r.noteMissedDeletions()
	}
	r.repeatLeftDeletions(ctx)
	r.fail(r.copyDeletions(ctx))
	r.forgetKept(ctx)
	r.fail(g.settleDoubts(ctx))
	if len(r.withheld) > 0 {
		r.fail(fmt.Errorf("cannot confirm that the source still has the mirrored log of %s", phrase.Names(r.withheld)))
	}
	g.link.Health.Note(host.SyncGroups, r.report())
	if len(r.faults) == 0 {
		r.forgetUnusedIDs()
		return true, nil
	}
	err = r.faults[0]
	for _, next := range r.faults[1:] {
		err = fmt.Errorf("%w; %w", err, next)
	}
	return true, err
}

func (r *groupRound) fail(err error) {
	if err != nil && len(r.faults) < faultsShown {
		r.faults = append(r.faults, err)
	}
}

// selectGroups returns the groups whose offsets are copied.
func (r *groupRound) selectGroups(listed []source.GroupListing) (names []string) {
	r.visible = len(listed)
	f := r.link.Filter()
	for _, l := range listed {
		kind := strings.ToLower(l.Type)
		switch {
		case !f.Group(l.ID):
			r.filtered = append(r.filtered, l.ID)
			continue
		case l.IsShare() && !r.copiesShareGroups():
			continue
		case l.IsShare():
			r.share = append(r.share, l.ID)
		case kind == "streams":
			r.streams = append(r.streams, l.ID)
		}
		names, r.idle[l.ID] = append(names, l.ID), l.State == "Empty" || l.State == ""
		r.note(l.ID, func(s *syncedGroup) {
			if (s.kind == "share") != l.IsShare() { // the name has passed to another type of group
				s.source, s.pending = nil, nil
			}
			s.kind = kind
		})
	}
	return names
}

func (r *groupRound) fetchCommitted(ctx context.Context, names []string) map[string]source.GroupOffsets {
	return r.link.Client.GroupOffsets(ctx, names, r.final)
}

func (r *groupRound) copyGroups(ctx context.Context, names []string, fetch func(context.Context, []string) map[string]source.GroupOffsets) error {
	before := r.link.Node.Image()
	fetched := fetch(ctx, names)
	changed, anyNew := map[string]groupOffsets{}, false
	for _, name := range names {
		at := fetched[name]
		if r.final && at.Err == nil {
			at.Err = r.unstable(at)
		}
		if at.Err != nil {
			if codeOf(at.Err) == source.CodeGroupAuthorizationFailed {
				r.denied = append(r.denied, name)
			}
			r.note(name, func(s *syncedGroup) { s.err = at.Err.Error() })
			r.fail(fmt.Errorf("group %q: %w", name, at.Err))
			continue
		}
		news, isNew := r.hasNews(name, at.Offsets, r.number)
		if news {
			changed[name] = at.Offsets
		}
		anyNew = anyNew || isNew
	}
	hasEnds := anyNew && r.noteNewOffsets(ctx)
	topics, err := r.describeTopics(ctx, changed)
	if err != nil {
		return err
	}
	r.record(fetched, before, topics)
	if hasEnds {
		r.announceEnds()
	}
	r.withholdForeign(ctx, changed, topics)
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		if err := r.write(ctx, name, changed[name], r.number); err != nil {
			r.fail(fmt.Errorf("group %q: %w", name, err))
		}
	}
	return nil
}

func (r *groupRound) report() []verdict.Note {
	notes := []verdict.Note{{Area: verdict.Groups, Level: verdict.Pass,
		Detail: fmt.Sprintf("%s visible to the mirror's user, %d filtered out, %d denied", phrase.Count(r.visible, "group"), len(r.filtered), len(r.denied))}}
	add := func(names []string, area verdict.Area, level verdict.Level, detail, fix string) {
		if len(names) > 0 {
			notes = append(notes, verdict.Note{Area: area, Level: level, Detail: detail + ": " + phrase.Names(names), Fix: fix})
		}
	}
	if names := r.withoutOtherMirrors(r.filtered); len(names) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Groups, Level: verdict.Warn, Kind: verdict.Chosen,
			Detail: "the mirror's group filter leaves out: " + phrase.Names(names),
			Fix:    "tidemark mirror alter " + r.link.Name + " --groups '.*'"})
	}
	add(r.denied, verdict.Groups, verdict.Fail, "the mirror's user may not read the offsets of",
		r.link.Client.Config().GrantCommand("Describe", source.Denied("group", r.denied)))
	add(r.withheld, verdict.Groups, verdict.Fail, "offsets are not copied where the source's log may no longer be the mirrored one", "tidemark mirror describe "+r.link.Name)
	r.reportShareGroups(add)
	r.reportStreamsGroups(add)
	return notes
}

// withoutOtherMirrors drops the groups that another mirror of the same source selects.
func (r *groupRound) withoutOtherMirrors(groups []string) []string {
	for m := range r.link.Node.Image().Mirrors() {
		if m.ID == r.link.Name || m.Record.SourceClusterID != r.link.Record().SourceClusterID {
			continue
		}
		if filter, err := mirrorconfig.NewFilter(m.Record); err == nil {
			groups = slices.DeleteFunc(slices.Clone(groups), filter.Group)
		}
	}
	return groups
}

// WithOffsets lists the groups that had offsets on mirrored topics at the last poll.
func (g *Syncer) WithOffsets() (names []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, s := range g.groups {
		if len(s.source) > 0 {
			names = append(names, name)
		}
	}
	return names
}
