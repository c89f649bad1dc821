package archive

import (
	"strings"
	"testing"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
)

// busySite writes to every partition in every round. Its nodes restart halfway, and the last one fails before the last round.
func busySite(t testing.TB, nodes types.BrokerID, partitions, rounds, bytes int) *site {
	s, key := newSite(t), strings.Repeat("k", bytes)
	for i := range partitions {
		s.addPartition(false).leader = 1 + types.BrokerID(i)%nodes
	}
	for round := range rounds {
		for i, p := range s.partitions {
			if round == rounds-1 && p.leader == nodes {
				p.leader = 1 + types.BrokerID(i)%(nodes-1)
			}
			s.write(p, key)
		}
		s.now += minute
		for node := types.BrokerID(1); node <= nodes; node++ {
			if round%(rounds/2) == 0 {
				s.restart(node)
				s.nodes[node].o.PackBytes = defaultPackBytes
			}
			s.now++
			s.check(s.nodes[node].Round(s.Context()))
		}
	}
	return s
}

func shares(point *Point, topics []catalog.Topic, nodes []types.BrokerID) map[types.BrokerID][]catalog.PartitionID {
	all := map[types.BrokerID][]catalog.PartitionID{}
	for id, node := range point.Assign(topics, nodes) {
		all[node] = append(all[node], id)
	}
	return all
}

func TestNodesDownloadLittleOfEachOthersPartitions(t *testing.T) {
	t.Parallel()
	s := busySite(t, 3, 30, 20, 1)
	ix := s.index()
	point, read := must(ix.PointAt(s.Context(), Newest)), int64(0)
	for node, ids := range shares(point, point.Topics, []types.BrokerID{1, 2, 3}) {
		from := map[catalog.PartitionID]types.Offset{}
		for _, id := range ids {
			from[id] = 0
		}
		for span := range ix.newReading(point, from, sink{}).spans(s.Context()) {
			read += span.size()
		}
		if len(ids) != 10 {
			t.Errorf("node %d downloads %d of 30 partitions", node, len(ids))
		}
	}
	if size := s.verify(Newest).Bytes; read < size || read > size*12/10 {
		t.Errorf("the nodes read %d bytes for %d", read, size)
	}
}
