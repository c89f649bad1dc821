package asguest

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestOnlyTheGuestThatHasRehearsedIsOfferedTopics(t *testing.T) {
	ret, topics := &meta.Return{ID: "r"}, map[string]types.TopicID{"orders": {1}}
	for _, c := range []struct {
		rehearsed, asking types.BrokerEpoch
		isOffered         bool
	}{{7, 7, true}, {7, 9, false}, {7, 0, false}, {0, 9, true}} {
		d := newDesk(ret.ID)
		d.offer(ret, topics, c.rehearsed)
		if offered, _ := d.standing(ret, c.asking); (offered != nil) != c.isOffered {
			t.Errorf("%+v: the offer is %v", c, offered)
		}
	}
}
