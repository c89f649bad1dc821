package history

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// ErrPurgePending is matched by the error of a purge that has only to be tried again.
var ErrPurgePending = errors.New("the purge has not taken effect yet")

// FinishPurge applies a purge that is in the node's metadata, and removes the deleted records that
// still wait for removal outside the history. It returns the partitions that keep deleted records
// in a segment which they still need.
func (s *Store) FinishPurge(ctx context.Context, mirror, topic string, at types.Millis) (partly []int32, err error) {
	s.Record()
	s.mu.Lock()
	applied, _ := strconv.ParseInt(s.journal.state[purgeKeys+mirror+sep+topic], 10, 64)
	written, behind := s.failingSince == 0, false
	var logs []Log
	for _, r := range s.allReplicas() {
		r.mu.Lock()
		if r.open.Log != nil && r.open.TopicPartition().Topic == topic {
			logs = append(logs, r.open)
			behind = behind || r.info.Purging || !s.o.Image().Known(r.id.Topic)
		}
		r.mu.Unlock()
	}
	s.mu.Unlock()
	switch {
	case types.Millis(applied) < at:
		return nil, ErrPurgePending
	case !written || !s.removals.deleteLeftovers():
		return nil, errors.New("cannot erase the history; see the node's log")
	case behind:
		return nil, fmt.Errorf("%w: a replica has not yet deleted or compacted as far as the others", ErrPurgePending)
	}
	if unopened := s.unopenedReplicas(topic, logs); len(unopened) > 0 {
		return nil, fmt.Errorf("%w: the replica of %s has not been opened; see the node's log", ErrPurgePending, unopened[0])
	}
	for _, l := range logs {
		if err := removeDeletedSegments(ctx, l); err != nil {
			return nil, fmt.Errorf("cannot remove the deleted segments of %s: %w", l.TopicPartition(), err)
		}
		if segments := l.Version().Segments; len(segments) > 0 && segments[0].Base < l.View().LogStart {
			partly = append(partly, l.TopicPartition().Partition)
		}
	}
	return partly, s.eraseDeletedLogs(topic)
}

// removeDeletedSegments lets the partition's other work run between two segments.
func removeDeletedSegments(ctx context.Context, l Log) error {
	for left := 1; left > 0; {
		err := l.Do(ctx, func() (err error) {
			left, err = l.RemoveDeletedSegment()
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// unopenedReplicas returns this node's mirrored replicas of a topic that are not among the open logs.
func (s *Store) unopenedReplicas(topic string, open []Log) (unopened []types.TopicPartition) {
	image := s.o.Image()
	t, exists := image.TopicByName(topic)
	if !exists {
		return nil
	}
	isOpen := map[int32]bool{}
	for _, l := range open {
		isOpen[l.TopicPartition().Partition] = true
	}
	for p := range image.PartitionsOf(t.ID) {
		if p.Record.Mirror != nil && slices.Contains(p.Record.Replicas, s.o.Config.NodeID) && !isOpen[p.ID.Number] {
			unopened = append(unopened, types.TopicPartition{Topic: topic, Partition: p.ID.Number})
		}
	}
	return unopened
}

// eraseDeletedLogs removes the directories of a topic's deleted logs, without waiting for file.delete.delay.ms.
func (s *Store) eraseDeletedLogs(topic string) error {
	_, exists := s.o.Image().NameEntry(topic)
	var faults error
	for _, logDir := range s.o.LogDirs {
		names, err := s.o.FS.List(logDir)
		faults = errors.Join(faults, err)
		for _, name := range names {
			dir := filepath.Join(logDir, name)
			of, setAside := topicOfDirectory(name)
			switch {
			case of != topic && of != log.SiblingTopic(topic):
			case log.IsDeletedFolder(name):
				faults = errors.Join(faults, log.RemoveDeleted(s.o.FS, dir))
			case setAside:
				faults = errors.Join(faults, fmt.Errorf("%s was set aside and may hold the topic's records; remove it and purge again", dir))
			case !exists:
				faults = errors.Join(faults, fmt.Errorf("%w: %s has not been deleted yet", ErrPurgePending, dir))
			}
		}
	}
	return faults
}

// topicOfDirectory reads TOPIC-PARTITION, or TOPIC-PARTITION.ID-SUFFIX for a log that was deleted or is a stray.
func topicOfDirectory(name string) (topic string, setAside bool) {
	setAside = log.IsDeletedFolder(name) || strings.HasSuffix(name, "-stray")
	if setAside {
		name = name[:max(strings.LastIndexByte(name, '.'), 0)]
	}
	i := strings.LastIndexByte(name, '-')
	if _, err := strconv.ParseUint(name[i+1:], 10, 31); err != nil || i < 0 {
		return "", false
	}
	return name[:i], setAside
}
