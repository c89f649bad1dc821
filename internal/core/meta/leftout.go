package meta

import "slices"

// LeftOutBy returns a mirror whose source has a topic that its filter does not select, or "".
func (i *Image) LeftOutBy(topic string) string {
	for e := range i.Mirrors() {
		if _, listed := slices.BinarySearch(e.Record.LeftOut, topic); listed {
			return e.ID
		}
	}
	return ""
}

// OnlyAtSource lists the topics that a mirror leaves out and that this cluster does not have.
func (i *Image) OnlyAtSource(rec *MirrorRecord) []string {
	return slices.DeleteFunc(slices.Clone(rec.LeftOut), func(topic string) bool {
		_, here := i.TopicByName(topic)
		return here
	})
}
