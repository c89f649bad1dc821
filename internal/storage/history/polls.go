package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Subject is something that a mirror polls its source for.
type Subject string

// The subjects.
const (
	Groups Subject = "groups"
	ACLs   Subject = "acls"
)

// staleAfter is how long a subject may go without a successful poll before the journal says so.
var staleAfter = map[Subject]types.Millis{Groups: 10_000, ACLs: 30_000}

type poll struct {
	mirror  string
	subject Subject
}

func (p poll) staleKey() string { return staleKeys + p.mirror + sep + string(p.subject) }

// inbox has the newest polls until the next Record, so that no sync waits for the history's disk.
type inbox struct {
	mu sync.Mutex
	polls
	// contacts are not taken, but stay up to date.
	contacts map[string]contact
}

type polls struct {
	groups    map[groupID]seenGroup
	deleted   map[groupID][]types.TopicPartition
	listed    map[string][]string
	acls      map[string][]acl.Binding
	originals map[types.TopicID]Original
	points    map[string]restorepoint.Point
	progress  map[string]progressTimes
}

// take empties the inbox and returns what it had.
func (in *inbox) take() polls {
	in.mu.Lock()
	defer in.mu.Unlock()
	taken := in.polls
	in.polls = polls{groups: map[groupID]seenGroup{}, listed: map[string][]string{}, acls: map[string][]acl.Binding{}, originals: map[types.TopicID]Original{}}
	in.deleted = map[groupID][]types.TopicPartition{}
	in.points = map[string]restorepoint.Point{}
	in.progress = map[string]progressTimes{}
	return taken
}

// SeeGroup takes over the offsets of a group at a mirror's source. idle says that it has no members.
func (s *Store) SeeGroup(mirror, name string, idle bool, offsets map[Position]Offset) {
	id, g := groupID{mirror, name}, seenGroup{offsets: offsets, idle: idle, at: s.o.Now()}
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	before, again := s.inbox.groups[id]
	g.everIdle, g.everActive = idle || again && before.everIdle, !idle || before.everActive
	g.since = g.at
	if again && maps.Equal(before.offsets, offsets) {
		g.since = before.since
	}
	s.inbox.groups[id] = g
}

// SeeDeletedOffsets takes offsets that the source has deleted from topics that still exist. They do not linger.
func (s *Store) SeeDeletedOffsets(mirror, name string, partitions []types.TopicPartition) {
	if len(partitions) == 0 || !s.IsOn(mirror) {
		return
	}
	id := groupID{mirror, name}
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	s.inbox.deleted[id] = append(s.inbox.deleted[id], partitions...)
	maps.DeleteFunc(s.inbox.groups[id].offsets, isAmong(partitions))
}

// SeeGroupList takes the sorted names of all groups at a mirror's source.
func (s *Store) SeeGroupList(mirror string, names []string) {
	if s.IsOn(mirror) {
		s.inbox.mu.Lock()
		defer s.inbox.mu.Unlock()
		s.inbox.listed[mirror] = names
	}
}

// SeeACLs takes all ACLs of a mirror's source.
func (s *Store) SeeACLs(mirror string, bindings []acl.Binding) {
	if s.IsOn(mirror) {
		s.inbox.mu.Lock()
		defer s.inbox.mu.Unlock()
		s.inbox.acls[mirror] = bindings
	}
}

// recordPolls records what the mirrors have read, and which of them have not been able to.
func (s *Store) recordPolls(now types.Millis) {
	taken := s.inbox.take()
	s.recordOriginals(taken.originals)
	for mirror, p := range taken.points {
		s.recordPoint(mirror, p)
	}
	for id, partitions := range taken.deleted {
		s.dropOffsets(id, partitions)
	}
	for id, g := range taken.groups {
		if s.isOn(id.mirror) {
			s.polled[poll{id.mirror, Groups}] = now
			s.recordGroup(id, g, now)
		}
	}
	for mirror, p := range taken.progress {
		s.recordProgress(mirror, p)
	}
	for mirror, names := range taken.listed {
		s.polled[poll{mirror, Groups}] = now
		s.dropGroups(func(id groupID) bool {
			if id.mirror != mirror || now-s.groups[id].at <= lingerMs {
				return false
			}
			_, exists := slices.BinarySearch(names, id.name)
			return !exists
		})
	}
	for mirror, bindings := range taken.acls {
		s.recordACLs(mirror, bindings, now)
		s.polled[poll{mirror, ACLs}] = now
	}
	for mirror := range *s.windows.Load() {
		for subject, limit := range staleAfter {
			p := poll{mirror, subject}
			switch last, ok := s.polled[p]; {
			case ok && now-last <= limit+2*s.Interval():
				s.journal.set(p.staleKey(), "")
			case s.journal.state[p.staleKey()] != "":
			case ok:
				s.journal.set(p.staleKey(), fmt.Sprint(last+s.Interval())) // a time whose state has that poll
			default:
				s.journal.set(p.staleKey(), fmt.Sprint(s.journal.last))
			}
		}
	}
}

// lastPolled is when a subject was last read, also if that was before the node started.
func (s *Store) lastPolled(mirror string, subject Subject) types.Millis {
	return cmp.Or(s.polled[poll{mirror, subject}], s.staleSince(mirror, subject), s.journal.last)
}

// staleSince is the last time at which a subject was current, or 0 if it still is.
func (s *Store) staleSince(mirror string, subject Subject) types.Millis {
	at, _ := strconv.ParseInt(s.journal.state[poll{mirror, subject}.staleKey()], 10, 64)
	return types.Millis(at)
}
