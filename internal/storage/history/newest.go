package history

// NewestNotice returns a mirror's newest notice, without its sizes. A topic's deletion is routine, and does not count.
func (s *Store) NewestNotice(mirror string) (newest Notice, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.notices {
		if n.Mirror != mirror || n.Kind == TopicDeleted {
			continue
		}
		if !ok || n.At > newest.At || n.At == newest.At && n.Subject() < newest.Subject() {
			newest, ok = *n, true
		}
	}
	newest.Sizes = nil
	return newest, ok
}
