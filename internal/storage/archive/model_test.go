package archive

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/testkit/buckettest"
)

// model runs random operations, and remembers what each log held whenever the archive said that it had it.
type model struct {
	*site
	random *rand.Rand
	claims []claim
	// prunedTo is the oldest time that must stay restorable.
	prunedTo types.Millis
}

type claim struct {
	at        types.Millis
	partition *partition
	content   map[string]string
}

func TestEveryArchivedTimeIsRestoredExactly(t *testing.T) {
	t.Parallel()
	seeds, pruned := uint64(100), 0
	if testing.Short() {
		seeds = 6
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &model{site: newSite(t), random: rand.New(rand.NewPCG(seed, 1))}
			m.refresh = 20 * minute
			m.restart(1)
			m.restart(2)
			m.addPartition(false)
			m.addPartition(true)
			m.addPartition(seed%2 == 0)
			m.memory.OnPut(m.fault(rand.New(rand.NewPCG(seed, 2))))
			for range 250 {
				m.step()
			}
			m.finish()
			pruned += m.memory.Requests("Delete")
		})
	}
	if pruned == 0 {
		t.Error("no run has pruned anything")
	}
}

func (m *model) fault(random *rand.Rand) func(string) buckettest.Fault {
	return func(string) buckettest.Fault {
		if n := random.IntN(60); n <= int(buckettest.ListLate) {
			return buckettest.Fault(n)
		}
		return buckettest.None
	}
}

func (m *model) step() {
	p, node := m.partitions[m.random.IntN(len(m.partitions))], types.BrokerID(1+m.random.IntN(2))
	v := p.log.View()
	somewhere := v.LogStart + types.Offset(m.random.Int64N(int64(v.LogEnd-v.LogStart)+1))
	switch n := m.random.IntN(100); {
	case n < 45:
		for range 1 + m.random.IntN(4) {
			m.write(p, m.key(), m.key())
		}
	case n < 55 && p.compact:
		m.compact(p)
	case n < 52:
		must(p.log.DeleteRecords(somewhere))
	case n < 58 && somewhere >= max(v.Cleaned, v.LogStart+2):
		m.truncate(p, somewhere)
		p.epoch++
	case n < 63:
		p.leader = node
		p.epoch += types.LeaderEpoch(n % 2) // a mirror's leader keeps the source's epoch
	case n < 66:
		m.restart(node)
	case n < 68:
		m.prune()
	default:
		m.upload(node)
	}
}

func (m *model) key() string {
	return []string{"", "", "-"}[m.random.IntN(3)] + fmt.Sprint("k", m.random.IntN(12))
}

func (m *model) upload(node types.BrokerID) {
	m.now += minute
	m.tick = []types.Millis{0, 0, minute / 2}[m.random.IntN(3)]
	u, before := m.nodes[node], m.now
	_ = u.Round(m.Context()) // the bucket fails at times
	m.tick = 0
	for _, p := range m.partitions {
		if at := u.state.Positions[p.id]; u.last.Time >= before && at != nil && at.AsOf == 0 {
			m.claims = append(m.claims, claim{u.last.Time, p, content(p.log, p.compact)})
		}
	}
}

func (m *model) prune() {
	m.memory.Settle()
	m.prunedTo = m.now - 30*minute
	must(m.index().Prune(m.Context(), m.prunedTo, false))
}

func (m *model) finish() {
	m.memory.OnPut(nil)
	m.memory.Settle()
	for _, node := range []types.BrokerID{1, 2, 1, 2} {
		m.round(node)
	}
	if v := m.verify(m.now); !v.Restorable || len(v.Behind)+len(v.Faults) > 0 {
		m.Fatalf("%+v", v)
	}
	for _, p := range m.partitions {
		m.claims = append(m.claims, claim{m.now, p, content(p.log, p.compact)})
	}
	for _, c := range m.claims {
		if c.at >= m.prunedTo {
			m.wantRestored(c.at, c.partition, c.content)
		}
	}
}
