package truncation

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// An upload is a sequence of tails, each a line with a status.TailHeader and then its batches. It crosses the distance
// once. The node that receives it passes each tail on to the replicas of its partition, without holding it.

const uploadBufferBytes = 256 << 10

// Forward has another node Store an upload.
type Forward func(ctx context.Context, node types.BrokerID, upload io.Reader) error

// eachTail calls f for each tail of an upload. f must read all of its batches.
func eachTail(upload io.Reader, f func(h status.TailHeader, batches io.Reader) error) error {
	in := bufio.NewReaderSize(upload, uploadBufferBytes)
	for {
		line, err := in.ReadSlice('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return nil
		}
		var h status.TailHeader
		if err == nil {
			err = json.Unmarshal(line, &h)
		}
		if err != nil {
			return fmt.Errorf("%w: the header of a tail: %w", mirrorconfig.ErrSpec, err)
		}
		if err := f(h, io.LimitReader(in, h.Bytes)); err != nil {
			return fmt.Errorf("%s-%d: %w", h.Topic, h.Partition, err)
		}
	}
}

// branch is the part of an upload that goes to one node. Once that has failed, writes are dropped.
type branch struct {
	pipe *io.PipeWriter
	err  error // valid once the node's goroutine has ended
}

func (b *branch) Write(p []byte) (int, error) {
	_, _ = b.pipe.Write(p) // it fails only after the node has, which err reports
	return len(p), nil
}

// Save returns once a majority of each partition's replicas has validated its tail and made it durable.
func (svc *Service) Save(ctx context.Context, name string, upload io.Reader, forward Forward) error {
	var storing sync.WaitGroup
	branches := map[types.BrokerID]*branch{}
	branchTo := func(node types.BrokerID) *branch {
		if branches[node] == nil {
			from, pipe := io.Pipe()
			b := &branch{pipe: pipe}
			branches[node] = b
			storing.Go(func() {
				defer from.Close()
				if node == svc.env.Node.NodeID() {
					b.err = svc.Store(name, from)
				} else {
					b.err = forward(ctx, node, from)
				}
			})
		}
		return branches[node]
	}
	sent := map[types.TopicPartition]partition{}
	err := svc.eachAdmitted(name, upload, func(h status.TailHeader, p partition, batches io.Reader) error {
		sent[types.TopicPartition{Topic: h.Topic, Partition: h.Partition}] = p
		var replicas []io.Writer
		for _, node := range p.record.Replicas {
			replicas = append(replicas, branchTo(node))
		}
		out := io.MultiWriter(replicas...)
		if err := json.NewEncoder(out).Encode(h); err != nil {
			return err
		}
		_, err := io.CopyN(out, batches, h.Bytes)
		return err
	})
	for _, b := range branches {
		b.pipe.CloseWithError(err)
	}
	storing.Wait()
	if err != nil {
		return err
	}
	return checkMajorities(sent, branches)
}

func checkMajorities(sent map[types.TopicPartition]partition, branches map[types.BrokerID]*branch) error {
	var stored []types.BrokerID
	var failures error
	for _, node := range slices.Sorted(maps.Keys(branches)) {
		if err := branches[node].err; err != nil {
			failures = errors.Join(failures, fmt.Errorf("node %d: %w", node, err))
		} else {
			stored = append(stored, node)
		}
	}
	for tp, p := range sent {
		if !p.isMajority(stored) {
			return fmt.Errorf("a majority of the replicas of %s must save its unmirrored records: %w", tp, failures)
		}
	}
	return nil
}

// eachAdmitted is eachTail for the partitions that may be truncated, and fails at any other.
func (svc *Service) eachAdmitted(
	name string, upload io.Reader, f func(h status.TailHeader, p partition, batches io.Reader) error,
) error {
	image := svc.env.Node.Image()
	rec, err := mirrorIn(image, name)
	if err != nil {
		return err
	}
	if _, err := admit(image, name, rec.SourceClusterID); err != nil {
		return err
	}
	return eachTail(upload, func(h status.TailHeader, batches io.Reader) error {
		p, found := findPartition(image, rec, h.Topic, h.Partition)
		if !found {
			return fmt.Errorf("mirror %s has not failed it over: %w", name, status.ErrState)
		}
		if err := checkHeader(image, rec, p, h); err != nil {
			return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
		}
		return f(h, p, batches)
	})
}
