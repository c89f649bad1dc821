package switchover

import (
	"context"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// growingSource has further topics beside t.
type growingSource struct {
	paperSource
	others []source.Topic
}

func (s *growingSource) Metadata(context.Context, []string) (*source.Metadata, error) {
	return &source.Metadata{ClusterID: "src", Topics: append([]source.Topic{s.topic}, s.others...)}, nil
}

func TestASwitchoverReportsWhatItSkips(t *testing.T) {
	n, keys := mirrortest.NewNode(t, 2), meta.KeysOf(mirrortest.ClusterID)
	n.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	two := []source.Partition{{Leader: 7}, {Leader: 7}}
	src := &growingSource{paperSource: paperSource{topic: source.Topic{Name: "t", ID: mirrortest.TopicID, Partitions: two}}}
	m := newTestSwitchover(t, host.Options{Node: n})
	s := &sides{svc: m, link: mirrortest.NewLink(t, m.env, "m", src), name: "m"}
	warning := func() string {
		t.Helper()
		if err := s.find(t.Context()); err != nil {
			t.Fatal(err)
		}
		var st status.Status
		reportNotSwitched(&st, s.notSwitched())
		return strings.Join(st.Message, "")
	}

	src.others = []source.Topic{{Name: "__consumer_offsets", Internal: true, Partitions: two}}
	if got := warning(); got != "" {
		t.Errorf("everything is mirrored: %s", got)
	}
	src.others = []source.Topic{{Name: "new", Partitions: two}}
	if got := warning(); !strings.Contains(got, "2 partitions") || !strings.Contains(got, "(new-0, new-1)") {
		t.Errorf("a topic that has not been found: %q", got)
	}
	mirrored, _ := n.Image().Partition(mirrortest.TopicID, 1)
	rejected := *mirrored
	rejected.Mirror, rejected.Writable, src.others = nil, true, nil
	if _, err := n.Apply(meta.Plan{Why: "test", Then: []meta.Op{meta.Put(keys.Partition(mirrortest.TopicID, 1), rejected.Encode())}}); err != nil {
		t.Fatal(err)
	}
	if got := warning(); !strings.Contains(got, "(t-1)") {
		t.Errorf("a partition that a failback rejected: %q", got)
	}
}
