//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

const (
	mirroredRecords    = 40
	vaultedRecords     = 5
	transactionRecords = 3
	plainRecords       = 50
	deletedRecords     = 7
	ownRecords         = plainRecords - deletedRecords + 2*transactionRecords
	// The retention times are decades, because stored data is opened long after it was written.
	mirroredRetentionMs = "999000000000"
	ownRetentionMs      = "888000000000"
)

// populate gives the node one of everything that it stores, and returns what it then serves.
func populate(source, n *node) state {
	t := n.t
	source.run("topic create mirrored -c segment.bytes=1000 -c retention.ms=" + mirroredRetentionMs)
	source.run("acl add --allow-principal User:bob --operation read --topic mirrored")
	source.produce(source.Client(), "mirrored", mirroredRecords)
	source.commit("remote", "mirrored", 30)

	// A failover that is rolled back leaves a promotion record and a vault entry.
	n.run("mirror create dr --source", source.Addr)
	n.run("mirror wait dr --timeout 1m")
	n.run("mirror failover dr --yes")
	n.produce(n.Client(), "mirrored", vaultedRecords)
	n.run("mirror failback dr --rollback --yes")
	n.run("mirror wait dr --timeout 1m")
	n.run("mirror drill dr friday")

	n.run("topic create own -c segment.bytes=1000 -c retention.ms=" + ownRetentionMs)
	n.run("user add alice --password secret")
	n.run("acl add --allow-principal User:alice --operation write --topic own")
	n.produce(n.Client(), "own", plainRecords)
	n.transact(kgo.TryCommit, kgo.TryAbort, kgo.TryCommit)
	n.commit("local", "own", 20)
	deleted, err := n.Admin().DeleteRecords(harness.Context(t), offset("own", deletedRecords))
	must.NoError(t, err)
	must.NoError(t, deleted.Error())
	await.True(t, "the log start is checkpointed, so that it survives a crash", func() bool {
		text, err := os.ReadFile(filepath.Join(n.Dir, "log-start-offset-checkpoint"))
		return err == nil && strings.Contains(string(text), fmt.Sprintln("own 0", deletedRecords))
	})

	var s state
	await.NoError(t, harness.Patience, "the release serves everything that was written", func() (err error) {
		if s, err = n.state(); err != nil {
			return err
		}
		if len(s.Records["own"]) != ownRecords || len(s.Records["mirrored"]) != mirroredRecords ||
			len(s.Records["drill.friday.mirrored"]) < mirroredRecords || len(s.Records["__vault.mirrored"]) != vaultedRecords ||
			len(s.Vault) != 1 || s.Offsets["remote"] != 30 || s.Offsets["local"] != 20 ||
			s.Retention["mirrored"] != mirroredRetentionMs ||
			!strings.Contains(s.ACLs, "User:bob") || !strings.Contains(s.ACLs, "User:alice") || !strings.Contains(s.Users, "alice") {
			return fmt.Errorf("incomplete: %+v", s)
		}
		return nil
	})
	return s
}

// produce writes one batch per record, so that small segments roll.
func (n *node) produce(cl *kgo.Client, topic string, count int) { n.produceFrom(cl, topic, 0, count) }

func (n *node) produceFrom(cl *kgo.Client, topic string, firstKey, count int) {
	for i := range count {
		r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, firstKey+i), Value: fmt.Append(nil, n.Addr, "/", i)}
		must.NoError(n.t, cl.ProduceSync(harness.Context(n.t), r).FirstErr())
	}
}

func (n *node) transact(outcomes ...kgo.TransactionEndTry) {
	cl := n.Client(kgo.TransactionalID("writer"))
	defer cl.Close()
	for _, outcome := range outcomes {
		must.NoError(n.t, cl.BeginTransaction())
		n.produce(cl, "own", transactionRecords)
		must.NoError(n.t, cl.EndTransaction(harness.Context(n.t), outcome))
		n.awaitMarker("own")
	}
}

// awaitMarker waits until no transaction is open. The first release can reject a batch that races with the last marker.
func (n *node) awaitMarker(topic string) {
	adm, ctx := n.Admin(), harness.Context(n.t)
	await.True(n.t, "the transaction's marker is written", func() bool {
		stable, stableErr := adm.ListCommittedOffsets(ctx, topic)
		ends, endErr := adm.ListEndOffsets(ctx, topic)
		return stableErr == nil && endErr == nil && stable[topic][0].Offset == ends[topic][0].Offset
	})
}

func (n *node) commit(group, topic string, at int64) {
	adm := n.Admin()
	await.NoError(n.t, harness.Patience, "the offset is committed", func() error {
		return adm.CommitAllOffsets(harness.Context(n.t), group, offset(topic, at))
	})
}

func offset(topic string, at int64) (o kadm.Offsets) {
	o.AddOffset(topic, 0, at, -1)
	return o
}
