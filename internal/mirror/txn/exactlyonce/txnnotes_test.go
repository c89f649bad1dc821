package exactlyonce

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"hash/crc32"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/txn/offsetlog"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/mirrortest"
)

func TestGroupsAreNamedInEveryState(t *testing.T) {
	node, keys := mirrortest.NewNode(t, 1), meta.KeysOf(mirrortest.ClusterID)
	node.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	link := mirrortest.NewLink(t, mirrortest.NewEnv(t, host.Options{Node: node}), "m", nil)
	h := New(link, copier.NewSet(link, copier.NewPromotions(nil, nil), copier.NoHooks()), nil, Source{})
	h.reader.Store(readerWith(t, txnhistory.Key{Group: "ledger", TopicPartition: types.TopicPartition{Topic: "t"}}))
	link.Health.Failed(host.SyncMetadata, mirrortest.ErrGone)
	for name, s := range map[string]offsetlog.State{
		"current":      {ReadUntil: -1},
		"out of reach": {ReadUntil: -1, OutOfReach: true},
		"loading":      {Uncovered: offsetlog.ErrLoading},
	} {
		if n := h.coverage(s, 0); !strings.HasSuffix(n.Detail, "commit in transactions: ledger") {
			t.Errorf("%s: %+v", name, n)
		}
	}
	if n := h.coverage(offsetlog.State{}, 3_600_000); !strings.Contains(n.Detail, "1h0m0s ago") ||
		!strings.HasSuffix(n.Detail, "commit in transactions: ledger") || n.Fix != "" {
		t.Errorf("an hour into an outage: %+v", n)
	}
	facts, restored := []core.TxnFacts{{TopicPartition: types.TopicPartition{Topic: "t"}}}, meta.CutGroups{}
	if lines := h.unrestored(facts, restored); len(lines) != 1 || !strings.Contains(lines[0], "Groups at risk: ledger") {
		t.Errorf("at a point without the group's offsets: %q", lines)
	}
	restored.Set("ledger", facts[0].TopicPartition, meta.CutOffset{})
	if lines := h.unrestored(facts, restored); lines != nil {
		t.Errorf("at a point with them: %q", lines)
	}
}

// readerWith opens a checkpoint in which one offset is transactional.
func readerWith(t *testing.T, key txnhistory.Key) *offsetlog.Reader {
	log := txnhistory.NewLog(0)
	log.LastTxn[key] = 0
	file, fs := bytes.NewBufferString("tidemark transaction history 1 g\n"), vfs.NewMem()
	if err := gob.NewEncoder(file).Encode(&txnhistory.History{Logs: []*txnhistory.Log{log}}); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteAtomic(fs, "m.history", binary.BigEndian.AppendUint32(file.Bytes(), crc32.ChecksumIEEE(file.Bytes()))); err != nil {
		t.Fatal(err)
	}
	return offsetlog.Open(offsetlog.Options{FS: fs, File: "m.history", Generation: "g"})
}
