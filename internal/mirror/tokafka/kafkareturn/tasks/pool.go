package tasks

import (
	"golang.org/x/sync/semaphore"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/protocol/source"
)

const (
	// Lanes is how many partitions a broker works on at once. It bounds memory and connections.
	Lanes = writeback.Lanes
	// wideLanes replaces it if each partition has little to do. Each of Kafka's brokers still gets at most Lanes of them.
	wideLanes = 3 * Lanes
	// followLanes are for the partitions that have caught up.
	followLanes = Lanes / 2
)

// pool holds a broker's connections to Kafka.
type pool struct {
	env   *host.Env
	to    Connection
	lanes [wideLanes + followLanes]lane
	// scout reads the metadata and the offsets of partitions while the lanes are busy.
	scout source.Writer
}

// lane has its own client, because Kafka serves a connection's requests one at a time.
type lane struct {
	Client                                         source.Writer
	localBytes, ComparedBytes, kafkaBytes, fetched []byte
	// leader is the broker at Kafka of its last partition.
	leader types.BrokerID
	// delivering counts records up to deliveredAtOnce. A pool's lanes share it.
	delivering *semaphore.Weighted
}

func newPool(env *host.Env, to Connection) (*pool, error) {
	first, err := env.DialWriter(to.Bootstrap, to.Config, to.ClusterID)
	if err != nil {
		return nil, err
	}
	p := &pool{env: env, to: to, scout: env.OpenWriter(first.Config(), to.ClusterID)}
	delivering := semaphore.NewWeighted(deliveredAtOnce)
	for i := range p.lanes {
		p.lanes[i] = lane{Client: first, leader: types.NoBroker, delivering: delivering}
		if i > 0 {
			p.lanes[i].Client = env.OpenWriter(first.Config(), to.ClusterID)
		}
	}
	return p, nil
}

func (p *pool) close() {
	if p != nil {
		p.scout.Close()
		for i := range p.lanes {
			p.lanes[i].Client.Close()
		}
	}
}

// guarded keeps a defect from crashing the primary again each time the return resumes.
func guarded(v *Visit, f func(*Visit) error) (err error) {
	defer haltOnPanic(&err)
	if v.Bounds != nil && v.Bounds.Err != nil && !v.toleratesGuest() {
		return v.Bounds.Err
	}
	defer v.ReadBack.discard()
	return f(v)
}

// haltOnPanic must be deferred.
func haltOnPanic(err *error) {
	p := recover()
	if _, ended := p.(clock.Ended); ended {
		panic(p)
	}
	if p != nil {
		*err = halts.Outdatedf("internal error: %v", p)
	}
}
