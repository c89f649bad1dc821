package meta

// A follower is a return to another Kafka that has begun while the topics are still mirrored. It is stored apart until its
// cutover is requested, because an active Return means that this cluster is the primary. See docs/internals/follower.md.

// WithFollower returns the record as the code of a return sees it: a follower has the place of the return, unless it has
// ended and a return or a restore has begun since.
func (r *MirrorRecord) WithFollower() *MirrorRecord {
	f := r.Follower
	if f == nil || !f.Active() && (r.Writing() != nil || r.Return != nil && r.Return.StartedAt > f.StartedAt) {
		return r
	}
	view := *r
	view.Return = f
	return &view
}

// IsFollowed reports whether a follower copies a topic. Compaction could remove a tombstone that it has yet to fetch.
func (i *Image) IsFollowed(topic string) bool {
	for e := range i.Mirrors() {
		if f := e.Record.Follower; f.Active() && f.Topic(topic) != nil {
			return true
		}
	}
	return false
}
