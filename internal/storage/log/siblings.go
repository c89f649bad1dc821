package log

import (
	"crypto/sha256"
	"fmt"
	"path"
	"strings"
)

// siblingTopicMax leaves room in a file name of 255 bytes for a partition number, an id and a suffix.
const siblingTopicMax = 200

// SiblingTopic returns a topic's name as it appears in the names that SiblingDir gives. A long name is cut short,
// and ends with a hash of the whole one. No topic has such a name, because of its tilde.
func SiblingTopic(topic string) string {
	if len(topic) <= siblingTopicMax {
		return topic
	}
	sum := sha256.Sum256([]byte(topic))
	end := fmt.Sprintf("~%x", sum[:8])
	return topic[:siblingTopicMax-len(end)] + end
}

// SiblingDir returns the path of a directory beside that of a partition, named <topic>-<partition>.<suffix>.
// The suffix may have 43 bytes.
func SiblingDir(dir, suffix string) string {
	parent, name := path.Split(dir)
	end := max(strings.LastIndexByte(name, '-'), 0)
	return parent + SiblingTopic(name[:end]) + name[end:] + "." + suffix
}
