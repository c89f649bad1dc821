package timeline

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/types"
)

const followedPrefix = "followed-"

// followedID begins the ids of the timelines that one of Kafka's topics begins after it has followed a log.
func followedID(clusterID string, topic types.TopicID) string {
	return followedPrefix + strings.TrimPrefix(Root(clusterID, topic).ID, derivedPrefix) + "-"
}

// FollowedBy returns the list of a Kafka that has copied a log with this list, and then writes to it (R16). The log ends
// at end, and its last record has the given epoch. As after a promotion, a replica that was away truncates there.
func (l List) FollowedBy(clusterID string, topic types.TopicID, lastEpoch types.LeaderEpoch, end types.Offset) List {
	last, _ := l.Last()
	first := max(lastEpoch, last.FirstEpoch) + 1
	return append(slices.Clip(l), Entry{ID: fmt.Sprint(followedID(clusterID, topic), first), FirstEpoch: first, FirstOffset: end})
}

// EndsFollowed reports whether the last entry is one that FollowedBy has made.
func (l List) EndsFollowed() bool {
	last, _ := l.Last()
	return strings.HasPrefix(last.ID, followedPrefix)
}

// OfKafka returns the list of a source that reports none. That is l up to the last entry that FollowedBy has made for the
// source, and otherwise the source's Root.
func (l List) OfKafka(clusterID string, topic types.TopicID) List {
	for i, e := range slices.Backward(l) {
		if strings.HasPrefix(e.ID, followedPrefix) && strings.HasPrefix(e.ID, followedID(clusterID, topic)) {
			return slices.Clip(l[:i+1])
		}
	}
	return List{Root(clusterID, topic)}
}

// SinceKafka returns the entries from the last one that Kafka began, by creating the topic or after it had followed the
// log. It is empty if there is none.
func (l List) SinceKafka() List {
	for i, e := range slices.Backward(l) {
		if strings.HasPrefix(e.ID, followedPrefix) || i == 0 && l.BeginsAtKafka() {
			return l[i:]
		}
	}
	return nil
}
