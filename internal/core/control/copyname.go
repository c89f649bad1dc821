package control

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

const (
	shortenedMark  = ".cut-"
	shortenedBytes = len(shortenedMark) + 16
)

// CopyName returns the name of a topic's restored copy. If the prefix makes that name too long, its end is replaced
// by a hash of the topic's name. The prefix always stays whole.
func CopyName(prefix, topic string) string {
	room := topicNameBytesMax - shortenedBytes - len(prefix)
	if len(prefix)+len(topic) <= topicNameBytesMax || room < 0 {
		return prefix + topic
	}
	sum := sha256.Sum256([]byte(topic))
	return fmt.Sprintf("%s%s%s%x", prefix, topic[:room], shortenedMark, sum[:8])
}

// IsShortenedCopy reports whether a copy's name has the form of one that CopyName has shortened.
func IsShortenedCopy(name string) bool {
	return len(name) == topicNameBytesMax && strings.HasPrefix(name[len(name)-shortenedBytes:], shortenedMark)
}
