package truncate

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/stoppedkafka"
)

const (
	// An upload ends after this many tails or bytes. The standby syncs the tails of one upload in turn.
	tailsPerUpload = 100
	bytesPerUpload = 16 << 20
)

// Apply saves the tails in the standby's vault, and then removes them. progress gets the bytes that have been
// saved and their total, from one goroutine at a time.
func (p *Plan) Apply(ctx context.Context, progress func(done, total int64)) (st status.TruncationStatus, err error) {
	if _, err := p.report(ctx, false); err != nil {
		return st, err
	}
	if err := p.save(ctx, progress); err != nil {
		return st, fmt.Errorf("cannot save the unmirrored records, so no log was changed: %w", err)
	}
	var list []stoppedkafka.Truncation
	for _, t := range p.Tails {
		list = append(list, stoppedkafka.Truncation{Log: t.log, At: t.From})
	}
	if err := p.files.Truncate(list); err != nil {
		return st, fmt.Errorf("%w; the unmirrored records are in the vault, so fix the cause and repeat the command", err)
	}
	if st, err = p.report(ctx, true); err != nil {
		return st, fmt.Errorf("the logs are truncated, but the standby has not recorded that; repeat the command: %w", err)
	}
	return st, nil
}

func (p *Plan) report(ctx context.Context, finished bool) (status.TruncationStatus, error) {
	broker := meta.TruncatedBroker{
		Broker: p.Broker, Directories: p.files.Paths(), Finished: finished, Replicas: p.Replicas,
	}
	var compacted, others []meta.LeftReplica
	for _, left := range p.Left {
		replica := meta.LeftReplica{Topic: left.Topic, Partition: left.Partition, Obstacle: left.Obstacle}
		if left.Obstacle == status.ObstacleCompacted {
			compacted = append(compacted, replica)
		} else {
			others = append(others, replica)
		}
	}
	broker.SetLeft(append(compacted, others...))
	return p.standby.ReportTruncation(ctx, p.mirror, status.TruncationReport{ClusterID: p.files.ClusterID, Broker: broker})
}

// upload is the tails of one request.
type upload struct {
	tails []*Tail
	bytes int64
}

func (p *Plan) save(ctx context.Context, progress func(done, total int64)) error {
	var uploads []*upload
	var done, total int64
	for _, t := range p.Tails {
		if t.Saved {
			continue
		}
		if n := len(uploads); n == 0 || len(uploads[n-1].tails) == tailsPerUpload || uploads[n-1].bytes >= bytesPerUpload {
			uploads = append(uploads, &upload{})
		}
		last := uploads[len(uploads)-1]
		last.tails = append(last.tails, t)
		last.bytes += t.Bytes
		total += t.Bytes
	}
	var reporting sync.Mutex
	return inLanes(ctx, uploads, func(ctx context.Context, u *upload) error {
		if err := p.send(ctx, u.tails); err != nil {
			return err
		}
		reporting.Lock()
		defer reporting.Unlock()
		done += u.bytes
		progress(done, total)
		return nil
	})
}

func (p *Plan) send(ctx context.Context, tails []*Tail) error {
	body, pipe := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { pipe.CloseWithError(p.writeTails(pipe, tails)) })
	defer writing.Wait()
	defer body.Close()
	return p.standby.UploadTails(ctx, p.mirror, body)
}

func (p *Plan) writeTails(w io.Writer, tails []*Tail) error {
	out := bufio.NewWriterSize(w, 256<<10)
	for _, t := range tails {
		header := t.header
		header.ClusterID = p.files.ClusterID
		if err := json.NewEncoder(out).Encode(header); err != nil {
			return err
		}
		err := t.batches(func(_ *batch.Header, raw []byte) error {
			_, err := out.Write(raw)
			return err
		})
		if err != nil {
			return err
		}
	}
	return out.Flush()
}
