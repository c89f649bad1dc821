package verify

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// verification compares both sides of one mirror.
type verification struct {
	verifier *Verifier
	client   host.Source
	result   status.Verify
	report   func(status.Verify)
	reported time.Time
	// throttle bounds what is fetched from the source; nil for no bound.
	throttle *host.Throttle
	// link is nil if the mirror does not run on this node.
	link *host.Link
	// background: only what is led here, one partition's failure ends no other's
	// comparison, and a difference is looked at twice.
	background bool
	// lagging: a partition did not catch up in time, so later ones are not waited for.
	lagging bool
}

// Verify fetches both sides and compares them batch by batch: offsets, epoch, CRC,
// size, bytes; on a compacted topic record by record, and by the last value of each key. It proves what both held
// when it began, or, on a mirror that was failed over, what was mirrored; newer batches must pass their checksums.
// progress is called now and then from the same goroutine. A difference is no error.
func (verifier *Verifier) Verify(ctx context.Context, name string, progress func(status.Verify)) (status.Verify, error) {
	v, err := verifier.newVerification(name)
	if err != nil {
		return status.Verify{}, err
	}
	v.report = progress
	defer v.client.Close()
	began := verifier.env.Node.Now()
	err = v.run(ctx, name)
	if err == nil {
		verifier.keepReport(v, name, began)
	}
	return v.result, verifier.env.NeedsSource(name, "verify", err)
}

func (verifier *Verifier) newVerification(name string) (*verification, error) {
	e, ok := verifier.env.Node.Image().Mirror(name)
	if !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	s, err := mirrorconfig.SettingsOf(verifier.env.Config.Mirror, e.Record.Settings)
	if err != nil {
		return nil, err
	}
	cfg, err := mirrorconfig.ClientConfig(e.Record, s)
	if err != nil {
		return nil, fmt.Errorf("mirror %s: %w: %w", name, mirrorconfig.ErrSpec, err)
	}
	return &verification{
		verifier: verifier, link: verifier.linkOf(name), client: verifier.env.Dial(cfg, e.Record.SourceClusterID),
		result: status.Verify{Mirror: name, Equal: true, Partitions: []status.VerifyPartition{}},
	}, nil
}

// run compares all partitions. In the background the failure of one is its own.
func (v *verification) run(ctx context.Context, name string) error {
	image := v.verifier.env.Node.Image()
	list, ahead := v.partitions(image, name), prefetcher{v: v}
	for i, p := range list {
		ahead.prepare(ctx, list, i)
		err := v.partition(ctx, p)
		switch {
		case err == nil:
		case ctx.Err() != nil || !v.background && errors.As(err, new(*source.Error)):
			return fmt.Errorf("verify %s: %w", p.tp, err)
		default:
			v.result.Partitions[len(v.result.Partitions)-1].Error = err.Error()
		}
	}
	absent, err := v.absent(ctx, image)
	if err != nil {
		return fmt.Errorf("verify: list the source's topics: %w", err)
	}
	v.result.Partitions = append(v.result.Partitions, absent...)
	v.result.Equal = v.result.Equal && !slices.ContainsFunc(v.result.Partitions, func(p status.VerifyPartition) bool { return p.Error != "" })
	v.result.Done = true
	return nil
}

// verified is one partition to compare.
type verified struct {
	id      meta.PartitionID
	tp      types.TopicPartition
	part    host.Partition
	startID string
	state   *meta.MirrorState
	compact bool // the topic is compacted, or was once
	// promoted is set after a failover; repeated once a difference of keys is being confirmed.
	promoted, repeated bool
	keys               *keyComparison
	want               types.Offset // exclusive: how far it is to be compared; -1: as far as both sides go
	to                 types.Offset // exclusive: how far it can be
	short              string       // why that is less, in words; "" if it isn't
	digest             hash.Hash    // of the own bytes found equal

	leader source.Partition
	topic  types.TopicID
	// converted are the offsets of the last fetch that the source holds in message format v0 or v1.
	converted []batch.Range
	ahead     *prefetched
}

func (v *verification) partitions(image *meta.Image, name string) []*verified {
	var list []*verified
	for p := range image.Partitions() {
		if p.Record == nil || p.Record.Mirror == nil || p.Record.Mirror.Name != name {
			continue
		}
		t, ok := image.Topic(p.ID.Topic)
		if ok && v.skipKept(t.Record.Name, p.Record) {
			continue
		}
		part, held := v.verifier.env.Node.Partition(p.ID.Topic, p.ID.Number)
		if !ok || !held || !p.Record.InISR(v.verifier.env.Node.NodeID()) {
			v.result.NotHere++
			continue
		}
		if v.background && p.Record.Leader != v.verifier.env.Node.NodeID() {
			continue // its leader compares it
		}
		one := &verified{
			id: p.ID, tp: part.Name(), part: part, startID: p.Record.Mirror.StartID, state: p.Record.Mirror, want: types.NoOffset,
			compact: v.verifier.env.Config.Topic(t.Record.Configs).Compact,
		}
		if n := len(p.Record.Promotions); p.Record.Writable && n > 0 {
			one.want, one.promoted = p.Record.Promotions[n-1].LogEnd, true
		}
		if view, open := part.View(); open {
			v.result.TotalBytes += view.Size
			one.compact = one.compact || part.Log().Cleaned() > view.LogStart
		}
		list = append(list, one)
	}
	slices.SortFunc(list, func(a, b *verified) int { return host.ComparePartitions(a.tp, b.tp) })
	return list
}

// differencePause is how long a difference in the background has to go away.
const differencePause = 5 * time.Second

// leaderTries is how often a partition's source leader is looked up anew during a verify.
const leaderTries = 10

// errLookAgain asks for another look at the source's leader.
var errLookAgain = errors.New("the source's leader has changed")

// find looks up who leads the partition at the source, and checks that it is the same topic.
func (v *verification) find(ctx context.Context, p *verified) error {
	if p.ahead != nil {
		return nil
	}
	md, err := v.client.Metadata(ctx, []string{p.tp.Topic})
	if err != nil {
		return err
	}
	return p.locate(md.Topics)
}

// locate takes the partition's leader from the metadata of its topic.
func (p *verified) locate(topics []source.Topic) error {
	if len(topics) != 1 || topics[0].Code != 0 || int(p.tp.Partition) >= len(topics[0].Partitions) {
		return errors.New("the source does not have the partition")
	}
	t := topics[0]
	if !core.SameTopic(p.state, p.id.Topic, t.ID) {
		if t.ID.IsZero() {
			return errors.New("the source's topic was recreated")
		}
		return fmt.Errorf("the source's topic has another id (%s)", t.ID)
	}
	p.leader, p.topic = t.Partitions[p.tp.Partition], t.ID
	if p.leader.Leader == types.NoBroker {
		return errLookAgain
	}
	return nil
}

// bound asks the source's leader for one of its ends.
func (v *verification) bound(ctx context.Context, p *verified, at types.Millis) (types.Offset, error) {
	a, err := v.client.ListOffsets(ctx, p.leader.Leader, []source.OffsetQuery{{TopicPartition: p.tp, CurrentEpoch: p.leader.LeaderEpoch, Timestamp: at}})
	if err != nil {
		return 0, err
	}
	if code := a[p.tp].Code; code != 0 {
		return 0, fmt.Errorf("%w: %s", errLookAgain, code)
	}
	return a[p.tp].Offset, nil
}

// partition compares one partition and adds its result.
func (v *verification) partition(ctx context.Context, p *verified) error {
	v.result.Partitions = append(v.result.Partitions, status.VerifyPartition{Topic: p.tp.Topic, Partition: p.tp.Partition, VerifiedTo: types.NoOffset})
	out := &v.result.Partitions[len(v.result.Partitions)-1]
	from := types.NoOffset
	p.digest = sha256.New()
	defer func() { p.keys = nil }()
	again := v.background
	for try := 1; ; try++ {
		err := p.checkFiles(ctx)
		if err == nil {
			err = v.find(ctx, p)
		}
		if err == nil {
			err = v.compare(ctx, p, out, &from)
			out.Difference = cmp.Or(out.Difference, p.short)
		}
		if err == nil && p.promoted && !v.background {
			err = v.checkNewer(ctx, p)
		}
		if errors.Is(err, log.ErrDamaged) {
			out.Difference, err = err.Error(), nil
		}
		if err == nil && out.Difference != "" && again {
			// A cut on either side may be under way: what stays different is told.
			again, out.Difference = false, ""
			host.Sleep(ctx, differencePause)
			continue
		}
		if err == nil {
			break
		}
		retriable := errors.Is(err, errLookAgain) || source.IsRetriable(err)
		if !retriable || try == leaderTries || !host.Sleep(ctx, 200*time.Millisecond) {
			return err
		}
	}
	if !p.compact {
		out.SHA256 = hex.EncodeToString(p.digest.Sum(nil))
	}
	v.result.Equal = v.result.Equal && out.Difference == ""
	v.verifier.prove(p.id, provedTo{startID: p.startID, to: out.VerifiedTo})
	v.progress()
	return nil
}

// checkFiles returns log.ErrDamaged if a segment file has been deleted. A comparison would read it while it is open.
func (p *verified) checkFiles(ctx context.Context) error {
	missing, err := FindMissingFiles(ctx, p.part)
	if len(missing) == 0 {
		return err
	}
	return fmt.Errorf("the segment file of offsets %s has been deleted, so they are %w", missing[0], log.ErrDamaged)
}

// compare goes on with a partition where an earlier try left off.
func (v *verification) compare(ctx context.Context, p *verified, out *status.VerifyPartition, from *types.Offset) error {
	side, err := v.sourceSide(ctx, p)
	if err != nil {
		return err
	}
	start, end := side.start, side.end
	if *from == types.NoOffset {
		out.Error = v.uncovered(ctx, p, start, end)
	}
	view, open := p.part.View()
	if !open {
		return errors.New("the partition is not open here")
	}
	if *from == types.NoOffset {
		*from = max(start, view.LogStart)
		if p.want == types.NoOffset {
			p.want = min(end, view.LogEnd)
		}
		out.From = min(*from, p.want, end)
	}
	p.to, p.short, out.Difference = p.want, "", ""
	if p.want > end {
		p.to, p.short = end, fmt.Sprintf("the source ends at %d, below the %d that was mirrored", end, p.want)
	}
	*from = min(*from, p.to)
	out.VerifiedTo = *from
	theirs := &sourceReader{v: v, p: p, at: *from}
	if side.from <= *from {
		theirs.buf, p.converted = side.records, side.converted
	}
	ours := &logReader{l: p.part.Log(), at: *from, to: p.to}
	if p.compact {
		return v.walkRecords(ctx, p, out, from, ours, theirs)
	}
	return v.walkBatches(ctx, p, out, from, ours, theirs)
}

// walkBatches compares batch by batch until the end or the first difference.
func (v *verification) walkBatches(ctx context.Context, p *verified, out *status.VerifyPartition, from *types.Offset, ours, theirs batchReader) error {
	for {
		a, err := ours.next(ctx, p.to)
		if err != nil {
			return err
		}
		b, err := theirs.next(ctx, p.to)
		if err != nil {
			return err
		}
		if a == nil && b == nil {
			out.VerifiedTo, *from = p.to, p.to
			return nil
		}
		if out.Difference = p.compareBatches(a, b, out); out.Difference != "" {
			if p.compact = wasCompacted(b, *from); p.compact { // under an earlier cleanup.policy
				return errLookAgain
			}
			return nil
		}
		h := mustHeader(a)
		_, _ = p.digest.Write(a) // never fails
		out.Batches++
		out.Bytes += int64(len(a))
		v.result.Bytes += int64(len(a))
		*from = min(h.NextOffset(), p.to)
		out.VerifiedTo = *from
		v.progress()
	}
}

// progress reports at intervals, because each report lists every partition so far.
func (v *verification) progress() {
	if v.report == nil || clock.Since(v.verifier.env.Ctx, v.reported) < 200*time.Millisecond {
		return
	}
	v.reported = clock.Now(v.verifier.env.Ctx)
	snapshot := v.result
	snapshot.Partitions = slices.Clone(v.result.Partitions)
	v.report(snapshot)
}
