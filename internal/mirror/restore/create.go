package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/setaside"
)

var opFork = newOperation[forkRequest, []string]("history-fork", 5*time.Minute)

const (
	// forksPerRequest keeps a request far below the size limit.
	forksPerRequest = 5000
	forksAtOnce     = 128
)

type forkRequest struct {
	At    types.Millis       `json:"at"`
	Forks []host.ForkRequest `json:"forks"`
	// Download is the key of a download from the archive, which then takes the history's place.
	Download string `json:"download,omitempty"`
	// SetAside are copies that take the history's place.
	SetAside []setaside.Key `json:"setAside,omitempty"`
}

// forkHere returns an error text for each fork, empty for those that were created.
func (s *Service) forkHere(ctx context.Context, mirror string, r forkRequest) ([]string, error) {
	past, err := s.pastOf(mirror, r)
	if err != nil {
		return nil, err
	}
	faults := make([]string, len(r.Forks))
	err = clock.Each(ctx, len(r.Forks), forksAtOnce, func(i int) {
		if err := s.d.ForkPast(ctx, past, r.Forks[i]); err != nil {
			faults[i] = err.Error()
		}
	})
	return faults, errors.Join(err, s.d.Node.ForksMade())
}

// Restore creates topics and groups, under a prefix, as they were at an earlier time. The topics
// appear all at once or not at all. It does not contact the source.
func (s *Service) Restore(ctx context.Context, mirror string, r status.RestoreRequest) (status.Restore, error) {
	if !r.DryRun {
		if !s.restoring.TryLock() {
			return status.Restore{}, fmt.Errorf("this node is creating another restore: %w; try again when it is done", status.ErrState)
		}
		defer s.restoring.Unlock()
		s.dropUnfinished(ctx, r.Prefix)
	}
	p, err := s.plan(ctx, mirror, r)
	if err != nil {
		return status.Restore{}, err
	}
	if r.DryRun {
		p.Message = append(p.Message, p.summary("would be")+" Nothing was changed.")
		return p.Restore, nil
	}
	for downloaded := false; !downloaded; {
		progress, err := s.download(ctx, p, r.AcceptHoles)
		if err != nil {
			return status.Restore{}, fmt.Errorf("restore of mirror %s: %w", mirror, err)
		}
		downloaded = progress.Done
		s.addHoles(p, progress.Holes)
	}
	run := s.d.IDs.Fresh()
	record := meta.DrillRecord{Name: "restore-" + run, Run: run, Mirror: mirror, At: s.d.Node.Now(), Prefix: p.Prefix, RestoredTo: p.At}
	var topics []control.ForkedTopic
	err = s.d.Forks.Create(ctx, record, func(begun meta.Revision) (_ []control.ForkedTopic, err error) {
		topics, err = s.fork(ctx, p, record.Mark(), begun)
		return topics, err
	})
	if err != nil {
		return status.Restore{}, fmt.Errorf("restore of mirror %s: %w", mirror, err)
	}
	p.ID = record.Name
	p.Warnings = append(p.Warnings, s.release(ctx, p)...)
	discard := fmt.Sprintf("tidemark mirror restore %s --prefix %s --discard", source.ShellWord(mirror), source.ShellWord(p.Prefix))
	if err := s.open(ctx, p, topics); err != nil {
		return status.Restore{}, fmt.Errorf("the topics were restored, but not their groups: %w; run `%s` and repeat the restore", err, discard)
	}
	p.warnOf(note.Warning.Of("copying"), s.awaitReplicas(ctx, topics),
		"Some replicas of these partitions are still being copied, and serve no client until they are complete: %s.")
	if e, ok := s.d.Node.Image().Mirror(mirror); ok && e.Record.IsHandingOver(s.d.Node.Now()) {
		p.Warnings = append(p.Warnings, "After the return, this cluster may send applications on to Kafka until "+
			status.UTC(e.Record.Return.HeldUntil)+". Until then, read the copy in the console.")
	}
	p.Message = append(p.Message, p.summary("were"), "Retention and compaction are off for the copy. To delete it, run:", discard)
	step := note.Later.Of("discard").Asks("Retention and compaction are off for the copy. "+
		"Delete it when you no longer need it.", discard)
	p.Findings = append(p.Findings, step.For(p.Message[len(p.Message)-2:]...)...)
	s.d.Emit(status.Event{At: record.At, Mirror: mirror, Kind: "RESTORED", From: types.NoOffset, To: types.NoOffset, Message: p.summary("were")})
	return p.Restore, nil
}

func (p *plan) summary(verb string) string {
	offsets := int64(0)
	for _, t := range p.topics {
		for _, part := range t.partitions {
			offsets += int64(part.End - part.Start)
		}
	}
	return fmt.Sprintf("%s with up to %s and %s %s restored to %s under the prefix %s",
		phrase.Count(len(p.topics), "topic"), phrase.Count(offsets, "record"),
		phrase.Count(len(p.Groups), "group"), verb, status.TimeText(p.At), `"`+p.Prefix+`".`)
}

// forking is one partition while its replicas are created.
type forking struct {
	request host.ForkRequest
	inSync  []meta.ISRMember
	fault   error
}

// fork has the holders of each partition link its segments, and returns the topics to create.
func (s *Service) fork(ctx context.Context, p *plan, run meta.DrillMark, begun meta.Revision) ([]control.ForkedTopic, error) {
	topics, forks := make([]control.ForkedTopic, len(p.topics)), make([][]forking, len(p.topics))
	byNode := map[types.BrokerID][]*forking{}
	for i, t := range p.topics {
		topics[i] = control.ForkedTopic{Name: p.Topics[i].Topic, ID: s.d.IDs.FreshTopic(), Configs: maps.Clone(p.Topics[i].Configs)}
		maps.Copy(topics[i].Configs, p.Topics[i].Overrides)
		forks[i] = make([]forking, len(t.partitions))
		for n, part := range t.partitions {
			number := int32(n)
			forks[i][n].request = host.ForkRequest{
				Of: meta.PartitionID{Topic: t.ID, Number: number}, As: meta.PartitionID{Topic: topics[i].ID, Number: number},
				Name: types.TopicPartition{Topic: topics[i].Name, Partition: number}, Start: part.Start, To: part.End,
				LastEpoch: part.LastEpoch, Epoch: max(part.LastEpoch, 0) + 1, TimelineID: s.d.IDs.Fresh(), Run: run, Begun: begun,
			}
			for _, node := range part.holders[:min(len(part.holders), t.ReplicationFactor)] {
				byNode[node] = append(byNode[node], &forks[i][n])
			}
		}
	}
	s.forkOn(ctx, p, byNode)
	image, now := s.d.Node.Image(), s.d.Node.Now()
	for i, t := range p.topics {
		for n, f := range forks[i] {
			if len(f.inSync) == 0 {
				return nil, fmt.Errorf("no node could create %s: %w", f.request.Name, f.fault)
			}
			lead := n % len(f.inSync)
			topics[i].Partitions = append(topics[i].Partitions, p.record(image, t, int32(n), core.ForkRequest{
				Drill: run.Name, ID: run.Run, TimelineID: f.request.TimelineID, At: f.request.To, InSync: slices.Concat(f.inSync[lead:], f.inSync[:lead]), Now: now,
				Made: meta.PromotionRecord{Mirror: p.Mirror, LastMirroredEpoch: f.request.LastEpoch, PromotedEpoch: f.request.Epoch, SourceStart: f.request.Start, SourceEnd: f.request.To},
			}))
		}
	}
	return topics, nil
}

// forkOn asks all nodes at once, and notes the outcome in each forking.
func (s *Service) forkOn(ctx context.Context, p *plan, byNode map[types.BrokerID][]*forking) {
	type outcome struct {
		*forking
		member meta.ISRMember
		err    error
	}
	nodes := slices.Sorted(maps.Keys(byNode))
	outcomes := make([][]outcome, len(nodes))
	interrupted := clock.Each(ctx, len(nodes), len(nodes), func(i int) {
		for some := range slices.Chunk(byNode[nodes[i]], forksPerRequest) {
			r := forkRequest{At: p.recordsAt, SetAside: p.setAside}
			if p.downloads != nil {
				r.Download = p.downloads[nodes[i]].Key()
			}
			for _, f := range some {
				r.Forks = append(r.Forks, f.request)
			}
			responses, err := opFork.Ask(ctx, s.d.Peers, nodes[i:i+1], p.Mirror, r)
			for k, f := range some {
				o := outcome{forking: f, err: err}
				if err == nil {
					o.member = meta.ISRMember{ID: nodes[i], BrokerEpoch: responses[0].Epoch}
					if text := responses[0].Body[k]; text != "" {
						o.err = fmt.Errorf("broker %d: %s", nodes[i], text)
					}
				}
				outcomes[i] = append(outcomes[i], o)
			}
		}
	})
	for _, o := range slices.Concat(outcomes...) {
		if o.fault = errors.Join(o.fault, o.err, interrupted); o.err == nil {
			o.inSync = append(o.inSync, o.member)
		}
	}
}

// replicasWait is how long a restore waits for the replicas that copy its leaders.
const replicasWait = 30 * time.Second

// awaitReplicas returns the partitions that still have a replica on a live node outside the ISR.
func (s *Service) awaitReplicas(ctx context.Context, topics []control.ForkedTopic) (copying []string) {
	ctx, cancel := clock.WithTimeout(ctx, replicasWait)
	defer cancel()
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		copying = nil
		image := s.d.Node.Image()
		for _, t := range topics {
			for p := range image.PartitionsOf(t.ID) {
				isCopying := func(id types.BrokerID) bool {
					_, up := image.Broker(id)
					return up && !p.Record.InISR(id)
				}
				if p.Record != nil && slices.ContainsFunc(p.Record.Replicas, isCopying) {
					copying = append(copying, types.TopicPartition{Topic: t.Name, Partition: p.ID.Number}.String())
				}
			}
		}
		if len(copying) == 0 || !host.Sleep(ctx, pause) {
			return copying
		}
	}
}

// open waits for the topics' leaders and writes the groups.
func (s *Service) open(ctx context.Context, p *plan, topics []control.ForkedTopic) error {
	offsets := map[string][]peer.DrillOffset{}
	for _, g := range p.Groups {
		for _, o := range g.Offsets {
			tp := types.TopicPartition{Topic: control.CopyName(p.Prefix, o.Topic), Partition: o.Partition}
			offsets[g.Group] = append(offsets[g.Group], peer.DrillOffset{TopicPartition: tp, Offset: o.Offset, Metadata: o.Metadata})
		}
	}
	faults, err := s.d.Forks.Open(ctx, topics, offsets)
	for i, g := range p.Groups {
		if p.Groups[i].Fault = faults[g.Group]; faults[g.Group] != "" {
			p.addWarning(note.Loss.Of("group-failed"), fmt.Sprintf("Group %q did not get its offsets: %s.", g.Group,
				faults[g.Group]))
		}
	}
	return err
}
