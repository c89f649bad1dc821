package console

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/browse"
	"tidemark/internal/storage/vault"
)

// ReplayRequest is the body of POST /api/v1/vault/{id}/replay.
type ReplayRequest struct {
	// Node holds the entry.
	Node      types.BrokerID `json:"node"`
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	// OpenTransactions includes records that the entry neither commits nor aborts.
	OpenTransactions bool `json:"openTransactions,omitempty"`
	// AnyOrder includes records whose keys have newer ones, unless the topic is compacted.
	AnyOrder bool `json:"anyOrder,omitempty"`
	// WithOutput includes transactions that are, or may be, the output of exactly-once applications.
	WithOutput bool `json:"withOutput,omitempty"`
	DryRun     bool `json:"dryRun,omitempty"`
}

// entrySource is the vault of this node or, through a Client, of another.
type entrySource interface {
	Vault(ctx context.Context) (VaultList, error)
	VaultOpen(ctx context.Context, id string) (io.ReadCloser, error)
	VaultReplayed(ctx context.Context, id string, r vault.Replay) error
}

// vaultReplay runs on the destination's leader, so that it needs no Kafka credentials.
func (s *Server) vaultReplay(w http.ResponseWriter, r *http.Request) error {
	var req ReplayRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	leader, err := browse.Leader(s.node.Image(), types.TopicPartition{Topic: req.Topic, Partition: req.Partition})
	if err != nil {
		return err
	}
	if leader != s.node.NodeID() {
		body, err := json.Marshal(req)
		if err != nil {
			return err
		}
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		return s.forward(w, r, leader)
	}
	var from entrySource = localVault{s.node.Vault()}
	if req.Node != leader {
		if from, err = s.clientOf(req.Node, r); err != nil {
			return err
		}
	}
	if !s.replaying.TryLock() { // neither would see the other's records
		return fmt.Errorf("replay is %w while another runs on node %d: try again", browse.ErrUnavailable, leader)
	}
	defer s.replaying.Unlock()
	result, err := s.replayHere(r.Context(), from, r.PathValue("id"), req)
	if err != nil {
		return err
	}
	return answer(w, result)
}

func (s *Server) replayHere(ctx context.Context, from entrySource, id string, req ReplayRequest) (replay.Result, error) {
	job, err := s.replayJob(ctx, from, id, req)
	if err != nil {
		return replay.Result{}, vaultError(err)
	}
	partition, epoch, err := browse.WritableLeader(s.node, types.TopicPartition{Topic: req.Topic, Partition: req.Partition})
	if err != nil {
		return replay.Result{}, err
	}
	job.Local, err = replay.LogOf(partition, epoch)
	if err != nil {
		return replay.Result{}, err
	}
	topic, known := s.node.Image().Topic(partition.TopicID())
	if !known {
		return replay.Result{}, fmt.Errorf("topic %s is %w, because it has just been deleted", req.Topic, browse.ErrUnavailable)
	}
	job.TopicID, job.Partitions = topic.ID, topic.Record.Partitions
	job.LocalSibling = s.node.Mirrors().Returns().Recovery().InSyncReplicas(topic.ID)
	job.Settings = replay.SettingsOf(s.node.Config().Topic(topic.Record.Configs))
	out, err := job.Run(ctx)
	switch {
	case errors.Is(err, replay.ErrNeedsClient), errors.Is(err, replay.ErrKeysElsewhere), errors.Is(err, replay.ErrExpired):
		return out.Result, fmt.Errorf("%w: %w", errInput, err)
	case err != nil && !req.DryRun:
		return out.Result, fmt.Errorf("%w (%d records were written; repeat the replay to resume)", err, out.Replayed)
	case out.Record == nil:
		return out.Result, err
	}
	out.Record.At = types.Millis(time.Now().UnixMilli())
	if err := from.VaultReplayed(ctx, id, *out.Record); err != nil {
		return out.Result, fmt.Errorf("all records were written, but the vault could not record the replay: %w", err)
	}
	return out.Result, nil
}

// replayJob describes an entry, the request, and the return or restore that has made the entry.
func (s *Server) replayJob(ctx context.Context, from entrySource, id string, req ReplayRequest) (*replay.Job, error) {
	list, err := from.Vault(ctx)
	if err != nil {
		return nil, err
	}
	image := s.node.Image()
	job := &replay.Job{Cluster: replay.ThisCluster, WithOutput: req.WithOutput}
	for _, e := range list.Entries {
		open := func(ctx context.Context) (io.ReadCloser, error) { return from.VaultOpen(ctx, e.ID) }
		job.Vault = append(job.Vault, replay.Held{Entry: e, Open: open})
		if e.ID == id {
			job.Request = replay.Request{
				Entry: e, Open: open, Topic: req.Topic, Partition: req.Partition,
				OpenTransactions: req.OpenTransactions, InOrder: !req.AnyOrder, DryRun: req.DryRun,
			}
		}
	}
	if job.Open == nil {
		return nil, fmt.Errorf("%q: %w", id, vault.ErrNoEntry)
	}
	job.IsDirected = req.Topic != job.Entry.Topic || req.Partition != job.Entry.Partition
	for mirror := range image.Mirrors() {
		returns := s.node.Mirrors().Returns()
		for _, read := range []func(context.Context, string) (status.ReturnStatus, error){
			returns.Status, returns.ToSource().Status,
		} {
			if st, err := read(ctx, mirror.ID); err == nil { // most mirrors have had neither
				job.Follow(&st)
			}
		}
	}
	return job, nil
}

// TopicSettings returns the settings in force for a topic, which a replay depends on.
func (c *Client) TopicSettings(ctx context.Context, topic string) (map[string]string, error) {
	detail, err := receive[browse.TopicDetail](ctx, c, http.MethodGet, "/api/v1/topics/"+url.PathEscape(topic), nil)
	settings := map[string]string{}
	for _, s := range detail.Settings {
		settings[s.Name] = s.Value
	}
	return settings, err
}

type localVault struct{ held Vault }

func (v localVault) Vault(context.Context) (VaultList, error) {
	entries, err := v.held.List()
	return VaultList{Entries: entries}, err
}

func (v localVault) VaultReplayed(_ context.Context, id string, r vault.Replay) error {
	return v.held.NoteReplay(id, r)
}

// VaultOpen exports in a goroutine that ends when the reader is closed.
func (v localVault) VaultOpen(_ context.Context, id string) (io.ReadCloser, error) {
	r, w := io.Pipe()
	go func() { w.CloseWithError(v.held.Export(id, vault.Segments, w)) }()
	return r, nil
}
