package replay

import (
	"context"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// A topic that a producer has recreated can have another number of partitions than the one that is restored in its place.
// Its keyed records then belong in the partitions that have their keys' other records.

const (
	// sampledOffsets is how many of a topic's newest offsets are read, and leastSampled how many of each partition's.
	sampledOffsets = 20_000
	leastSampled   = 50
	// coincidenceOneIn bounds the chance that a partitioner explains the sample although the producers use another.
	coincidenceOneIn = 1e6
	// placementLanes is how many partitions are read or written at once.
	placementLanes = 8
)

// partitioner returns the partition of a key.
type partitioner func(key []byte, partitions int32) int32

// partitioners are the defaults of the Java client and franz-go, of librdkafka, and of sarama.
var partitioners = []partitioner{
	func(key []byte, partitions int32) int32 {
		return int32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: key}, int(partitions)))
	},
	func(key []byte, partitions int32) int32 { return int32(crc32.ChecksumIEEE(key) % uint32(partitions)) },
	func(key []byte, partitions int32) int32 {
		hash := fnv.New32a()
		_, _ = hash.Write(key) // never fails
		remainder := int32(hash.Sum32()) % partitions
		return max(remainder, -remainder)
	},
}

// placement is what a topic's newest records show about its keys.
type placement struct {
	partitions int32
	// seen has the partitions of each key. isComplete is set if the topic has no others.
	seen       map[string][]int32
	isComplete bool
	// byHash is nil unless a partitioner has placed all of them.
	byHash partitioner
}

func samplePlacement(ctx context.Context, r Request, partitions int32) (*placement, error) {
	p := &placement{partitions: partitions, seen: map[string][]int32{}, isComplete: true}
	var mu sync.Mutex
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(placementLanes)
	for n := range partitions {
		one := r
		one.Partition = n
		readers.Go(func() error {
			t, err := openTarget(ctx, &one)
			if err != nil {
				return err
			}
			defer t.client.Close()
			from := t.end - types.Offset(max(sampledOffsets/partitions, leastSampled))
			mu.Lock()
			p.isComplete = p.isComplete && from <= t.start
			mu.Unlock()
			_, _, err = t.scan(ctx, from, func(s stored) {
				if !s.control && s.Key != nil {
					mu.Lock()
					defer mu.Unlock()
					p.note(s.Key, n)
				}
			})
			return err
		})
	}
	if err := readers.Wait(); err != nil {
		return nil, err
	}
	p.findPartitioner()
	return p, nil
}

func (p *placement) note(key []byte, partition int32) {
	if known := p.seen[string(key)]; !slices.Contains(known, partition) {
		p.seen[string(key)] = append(known, partition)
	}
}

func (p *placement) findPartitioner() {
	if p.partitions > 1 && math.Pow(float64(p.partitions), float64(len(p.seen))) < coincidenceOneIn {
		return
	}
	if i := slices.IndexFunc(partitioners, p.isExplainedBy); i >= 0 {
		p.byHash = partitioners[i]
	}
}

func (p *placement) isExplainedBy(candidate partitioner) bool {
	for key, partitions := range p.seen {
		if len(partitions) > 1 || partitions[0] != candidate([]byte(key), p.partitions) {
			return false
		}
	}
	return true
}

// of returns the partition for a record that was in the partition own. It fails if that cannot be determined.
func (p *placement) of(key []byte, own int32) (partition int32, ok bool) {
	own %= p.partitions
	switch seen := p.seen[string(key)]; {
	case key == nil, slices.Contains(seen, own):
		return own, true
	case p.byHash != nil:
		return p.byHash(key, p.partitions), true
	case len(seen) == 1:
		return seen[0], true
	default:
		return own, len(seen) == 0 && p.isComplete
	}
}

// RunPlaced is Run for an entry whose topic had another number of partitions than the destination has. divergences are
// those of the destination's partitions. It writes nothing unless it can place every record.
func RunPlaced(ctx context.Context, r Request, partitions int32, divergences []meta.Divergence) (Result, error) {
	sum := Result{Entry: r.Entry.ID, Topic: r.Topic, Partition: r.Entry.Partition, DryRun: r.DryRun,
		FirstOffset: types.NoOffset, LastOffset: types.NoOffset}
	p, err := samplePlacement(ctx, r, partitions)
	if err != nil {
		return sum, fmt.Errorf("find the partitions of the topic's keys: %w", err)
	}
	defer spool(ctx, &r)()
	destinations, err := p.destinationsOf(ctx, &r, &sum)
	if err != nil {
		return sum, err
	}
	results := make([]Result, len(destinations))
	var writers errgroup.Group
	writers.SetLimit(placementLanes)
	for i, n := range destinations {
		one := r
		one.Partition = n
		one.Divergence = &meta.Divergence{TopicID: r.TopicID, At: r.Entry.At, Renumbered: true} // if it was added since
		if int(n) < len(divergences) {
			one.Divergence = &divergences[n]
		}
		one.belongs = func(key []byte) bool {
			partition, _ := p.of(key, r.Entry.Partition)
			return partition == n
		}
		writers.Go(func() (err error) {
			results[i], err = Run(ctx, one)
			return err
		})
	}
	err = writers.Wait()
	for _, out := range results {
		sum.addWrites(out)
	}
	return sum, err
}

// spool downloads an entry to a temporary file, because each destination reads it several times. If that fails, the
// request keeps reading from the vault.
func spool(ctx context.Context, r *Request) (release func()) {
	file, err := os.CreateTemp("", "tidemark-replay-")
	if err != nil {
		return func() {}
	}
	_ = os.Remove(file.Name()) // so no records stay behind if the process is killed
	size, err := download(ctx, r, file)
	if err != nil {
		_ = file.Close() // it frees the space
		return func() {}
	}
	r.Open = func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(io.NewSectionReader(file, 0, size)), nil
	}
	return func() { _ = file.Close() } // it has been removed
}

func download(ctx context.Context, r *Request, to io.Writer) (int64, error) {
	batches, err := r.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer batches.Close()
	return io.Copy(to, batches)
}

// destinationsOf returns the partitions that get records of the entry, and counts those that are left out.
func (p *placement) destinationsOf(ctx context.Context, r *Request, out *Result) ([]int32, error) {
	fates, err := transactions(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	used := map[int32]bool{}
	err = eachSelected(ctx, r, fates, out, func(_ *batch.Header, rec *batch.Record) error {
		partition, ok := p.of(rec.Key, r.Entry.Partition)
		if !ok {
			return fmt.Errorf("the records were in a topic with another number of partitions, and no usual partitioner explains "+
				"where %s has its keys, so they stay in the vault; read them with `tidemark vault export %s` and send them with "+
				"your producer, or replay that entry with --partition", r.Topic, r.Entry.ID)
		}
		used[partition] = true
		return nil
	})
	return slices.Sorted(maps.Keys(used)), err
}

// addWrites adds what became of the records that were chosen for one partition.
func (out *Result) addWrites(part Result) {
	out.Replayed += part.Replayed
	out.Present += part.Present
	out.InPlace += part.InPlace
	out.Retried += part.Retried
	out.Superseded += part.Superseded
	out.Keyless += part.Keyless
	out.Overtaken += part.Overtaken
	out.Unchecked += part.Unchecked
	out.Transactional += part.Transactional
	out.Uncertain += part.Uncertain
	out.Repeated += part.Repeated
	out.Restamped = out.Restamped || part.Restamped
}
