package console

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"tidemark/internal/core/types"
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
	DryRun           bool `json:"dryRun,omitempty"`
}

// entrySource is the vault of this node or, through a Client, of another.
type entrySource interface {
	VaultShow(ctx context.Context, id string) (vault.Entry, error)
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
	entry, err := from.VaultShow(ctx, id)
	if err != nil {
		return replay.Result{}, vaultError(err)
	}
	partition, epoch, err := browse.WritableLeader(s.node, types.TopicPartition{Topic: req.Topic, Partition: req.Partition})
	if err != nil {
		return replay.Result{}, err
	}
	log, err := replay.LogOf(partition, epoch)
	if err != nil {
		return replay.Result{}, err
	}
	for _, done := range entry.Replays { // retention may have removed the evidence from the topic
		if done.TopicID == partition.TopicID() && done.Partition == req.Partition && !done.Partial {
			return replay.Result{Entry: id, Topic: req.Topic, Partition: req.Partition, DryRun: req.DryRun, Present: done.Records,
				FirstOffset: types.NoOffset, LastOffset: types.NoOffset}, nil
		}
	}
	topic, known := s.node.Image().Topic(partition.TopicID())
	if !known {
		return replay.Result{}, fmt.Errorf("topic %s is %w, because it has just been deleted", req.Topic, browse.ErrUnavailable)
	}
	settings := s.node.Config().Topic(topic.Record.Configs)
	result, err := replay.Run(ctx, replay.Request{
		TopicID: topic.ID,
		Settings: replay.Settings{
			Compact: settings.Compact, DeleteRetention: settings.DeleteRetentionMs, LogAppendTime: settings.LogAppendTime,
			MaxMessageBytes: int(settings.MaxMessageBytes),
		},
		Entry: entry, Local: log, Topic: req.Topic, Partition: req.Partition, OpenTransactions: req.OpenTransactions, DryRun: req.DryRun,
		Open: func(ctx context.Context) (io.ReadCloser, error) { return from.VaultOpen(ctx, id) },
	})
	if req.DryRun {
		return result, err
	}
	if err != nil {
		return result, fmt.Errorf("%w (%d records were written; repeat the replay to resume)", err, result.Replayed)
	}
	if !result.IsLasting() {
		return result, nil
	}
	done := vault.Replay{Topic: req.Topic, TopicID: partition.TopicID(), Partition: req.Partition,
		Records: result.Replayed + result.Present, At: types.Millis(time.Now().UnixMilli())}
	if err := from.VaultReplayed(ctx, id, done); err != nil {
		return result, fmt.Errorf("all records were written, but the vault could not record the replay: %w", err)
	}
	return result, nil
}

// TopicSettings returns the settings in force for a topic, which a replay depends on.
func (c *Client) TopicSettings(ctx context.Context, topic string) (map[string]string, error) {
	var detail browse.TopicDetail
	err := c.call(ctx, http.MethodGet, "/api/v1/topics/"+url.PathEscape(topic), nil, &detail)
	settings := map[string]string{}
	for _, s := range detail.Settings {
		settings[s.Name] = s.Value
	}
	return settings, err
}

type localVault struct{ Vault }

func (v localVault) VaultShow(_ context.Context, id string) (vault.Entry, error) { return v.Show(id) }

func (v localVault) VaultReplayed(_ context.Context, id string, r vault.Replay) error {
	return v.NoteReplay(id, r)
}

// VaultOpen exports in a goroutine that ends when the reader is closed.
func (v localVault) VaultOpen(_ context.Context, id string) (io.ReadCloser, error) {
	r, w := io.Pipe()
	go func() { w.CloseWithError(v.Export(id, vault.Segments, w)) }()
	return r, nil
}
