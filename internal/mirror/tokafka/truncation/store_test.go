package truncation

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

func record(t *testing.T, at types.Offset, leaderEpoch types.LeaderEpoch, transactional bool) []byte {
	t.Helper()
	options := batch.BuilderOptions{BaseOffset: at, LeaderEpoch: leaderEpoch, Transactional: transactional}
	if transactional {
		options.Producer = &batch.Producer{ID: 7}
	}
	builder := batch.NewBuilder(options)
	builder.Append(1, nil, []byte("value"))
	raw, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func TestUploadsAreValidated(t *testing.T) {
	spanning, first, second := record(t, 3, 1, true), record(t, 10, 1, false), record(t, 11, 2, false)
	flipped, undecodable := slices.Clone(second), slices.Clone(second)
	flipped[len(flipped)-2]++
	undecodable[batch.HeaderSize] = 0x7e // the record's length
	batch.SetChecksum(undecodable)
	unchanged := func(*status.TailHeader) {}
	for name, c := range map[string]struct {
		batches [][]byte
		change  func(*status.TailHeader)
	}{
		"valid":                          {[][]byte{spanning, first, second}, unchanged},
		"a wrong checksum":               {[][]byte{first, flipped}, unchanged},
		"records that cannot be decoded": {[][]byte{first, undecodable}, unchanged},
		"a batch that is cut short":      {[][]byte{first, second[:len(second)-1]}, unchanged},
		"a missing first batch":          {[][]byte{second}, unchanged},
		"a missing last batch":           {[][]byte{first}, unchanged},
		"a repeated batch":               {[][]byte{first, first, second}, unchanged},
		"a plain batch before the point": {[][]byte{record(t, 3, 1, false), first, second}, unchanged},
		"a falling epoch":                {[][]byte{record(t, 10, 3, false), second}, unchanged},
		"another digest":                 {[][]byte{first, second}, func(h *status.TailHeader) { h.Digest = "00" }},
		"another last epoch":             {[][]byte{first, second}, func(h *status.TailHeader) { h.LastEpoch = 0 }},
		"an upload that ends early":      {[][]byte{first, second}, func(h *status.TailHeader) { h.Bytes++ }},
	} {
		raw := slices.Concat(c.batches...)
		digest := sha256.Sum256(raw)
		h := status.TailHeader{From: 3, Point: 10, To: 12, LastEpoch: 2, Bytes: int64(len(raw))}
		h.Digest = hex.EncodeToString(digest[:])
		c.change(&h)
		var saved bytes.Buffer
		err := copyValid(&saved, bytes.NewReader(raw), h)
		if name != "valid" && !errors.Is(err, mirrorconfig.ErrSpec) {
			t.Errorf("%s is not rejected as a bad request: %v", name, err)
		}
		if name == "valid" && (err != nil || !bytes.Equal(saved.Bytes(), raw)) {
			t.Errorf("a valid tail is not copied: %v", err)
		}
	}
}

func TestATailNeedsAMajorityOfItsReplicas(t *testing.T) {
	orders := partition{record: &meta.PartitionRecord{Replicas: []types.BrokerID{1, 2, 3}}}
	sent := map[types.TopicPartition]partition{{Topic: "orders"}: orders}
	failed := &branch{err: io.ErrUnexpectedEOF}
	if err := checkMajorities(sent, map[types.BrokerID]*branch{1: {}, 2: failed, 3: {}}); err != nil {
		t.Errorf("two of three: %v", err)
	}
	err := checkMajorities(sent, map[types.BrokerID]*branch{1: {}, 2: failed, 3: failed, 4: {}})
	if !errors.Is(err, failed.err) {
		t.Errorf("one of three, and another partition's replica: %v", err)
	}
}

func TestEpochsEndAtThePromotion(t *testing.T) {
	promotion := &meta.PromotionRecord{LastMirroredEpoch: 4, LogEnd: 20}
	whole, _ := epoch.FromEntries([]epoch.Entry{{Epoch: 1}, {Epoch: 4, Start: 10}, {Epoch: 65540, Start: 20}})
	expired, _ := epoch.FromEntries([]epoch.Entry{{Epoch: 65540, Start: 25}})
	for _, c := range []struct {
		history      *epoch.History
		asked, epoch types.LeaderEpoch
		end          types.Offset
	}{
		{&whole, 4, 4, 20}, {&whole, 9, 4, 20}, {&whole, 70000, 4, 20}, {&whole, 3, 1, 10}, {&whole, -1, -1, 20},
		{&expired, 5, 4, 20}, {&expired, 3, 3, 20},
	} {
		found, end := mirroredEnd(log.View{History: c.history, LogEnd: 30}, promotion, c.asked)
		if found != c.epoch || end != c.end {
			t.Errorf("epoch %d of %v: %d ends at %d, want %d at %d", c.asked, c.history, found, end, c.epoch, c.end)
		}
	}
}
