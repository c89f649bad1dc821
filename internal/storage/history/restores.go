package history

import (
	"encoding/json"
	"iter"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// sourceRestore is a restore at the source, as this node saw it. What it changes is not reported as
// a destructive change, but the state before it is protected like that before one.
type sourceRestore struct {
	Mirror  string       `json:"mirror"`
	Started types.Millis `json:"started"`
	// Ended is when the node first saw that it had ended, or 0.
	Ended    types.Millis `json:"ended,omitempty"`
	Replaced []string     `json:"replaced,omitempty"`
}

func (s *Store) sourceRestores() iter.Seq2[string, sourceRestore] {
	return func(yield func(string, sourceRestore) bool) {
		for id, value := range withPrefix(s.journal.state, restoreKeys) {
			var r sourceRestore
			if json.Unmarshal([]byte(value), &r) == nil && !yield(id, r) {
				return
			}
		}
	}
}

func (s *Store) recordRestores(image *meta.Image, now types.Millis) {
	for e := range image.Mirrors() {
		ret := e.Record.SourceRestore
		if ret == nil || ret.ToSource == nil || !ret.Active() && ret.StartedAt < s.cutoff(now, s.longestWindow(e.ID)) || !s.isOn(e.ID) {
			continue
		}
		key, r := restoreKeys+ret.ID, sourceRestore{Mirror: e.ID, Started: ret.StartedAt}
		_ = json.Unmarshal([]byte(s.journal.state[key]), &r) // absent if the restore is new
		if ret.Active() {
			r.Ended = 0
		} else if r.Ended == 0 {
			r.Ended = now
		}
		if ret.ToSource.Replace && len(r.Replaced) == 0 {
			for _, t := range ret.Topics {
				r.Replaced = append(r.Replaced, t.Name)
			}
		}
		s.journal.setJSON(key, r)
	}
}

func (s *Store) expireRestores(now types.Millis) {
	for id, r := range s.sourceRestores() {
		if !s.isOn(r.Mirror) || r.Started < s.cutoff(now, s.longestWindow(r.Mirror)) {
			s.journal.set(restoreKeys+id, "")
		}
	}
}

// writerSince returns the return or the restore that may have changed a mirror's source since a time, or nil.
func (s *Store) writerSince(mirror string, since types.Millis) *meta.Return {
	e, ok := s.o.Image().Mirror(mirror)
	if !ok {
		return nil
	}
	if active := e.Record.Writing(); active != nil || e.Record.SourceRestore == nil {
		return active
	}
	var seen sourceRestore
	if json.Unmarshal([]byte(s.journal.state[restoreKeys+e.Record.SourceRestore.ID]), &seen) != nil {
		return nil
	}
	if seen.Ended == 0 || since <= seen.Ended {
		return e.Record.SourceRestore
	}
	return nil
}

// finishes reports whether a restore gives a topic its final settings.
func finishes(ret *meta.Return, topic string) bool {
	if ret == nil || ret.ToSource == nil {
		return false
	}
	return slices.ContainsFunc(ret.ToSource.Finish, func(t meta.UnfinishedTopic) bool { return t.Name == topic })
}

// setsOffsets reports whether a restore commits offsets for a group in a topic.
func setsOffsets(ret *meta.Return, group, topic string) bool {
	if ret == nil || ret.ToSource == nil {
		return false
	}
	return ret.Topic(topic) != nil || slices.ContainsFunc(ret.ToSource.Offsets, func(o meta.RestoredOffset) bool { return o.Group == group && o.Topic == topic })
}

// removesACL reports whether a restore removes an ACL, or may have added it as a fence.
func removesACL(ret *meta.Return, b acl.Binding) bool {
	if ret == nil || ret.ToSource == nil {
		return false
	}
	isFence := b.Resource == acl.Topic && b.Principal == "User:*" && ret.Topic(b.Name) != nil
	return isFence || slices.Contains(ret.ToSource.RemoveACLs, b)
}
