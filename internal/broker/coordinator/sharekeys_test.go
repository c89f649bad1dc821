package coordinator

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/storage/batch"
)

// takeKeyTypes returns those of the records from a position of the log on, and advances it.
func takeKeyTypes(p *memPartition, from *int) (kinds []uint16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for it := batch.Iterate(p.raw[*from:]); it.Next(); {
		for records := batch.Records(it.Raw, new(batch.Scratch)); records.Next(); {
			kinds = append(kinds, binary.BigEndian.Uint16(records.Record.Key))
		}
	}
	*from = len(p.raw)
	return kinds
}

// useKafkaKeyTypes rewrites the log as a release before 0.6.0 has written it.
func useKafkaKeyTypes(p *memPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for it := batch.Iterate(p.raw); it.Next(); {
		for records := batch.Records(it.Raw, new(batch.Scratch)); records.Next(); {
			if plain, _, ok := splitShareKey(records.Record.Key); ok {
				copy(records.Record.Key, plain)
			}
		}
		const crcAt = 17
		sum := crc32.Checksum(it.Raw[crcAt+crc32.Size:], crc32.MakeTable(crc32.Castagnoli))
		binary.BigEndian.PutUint32(it.Raw[crcAt:], sum)
	}
}

func TestShareMembersGetKeysThatKafkaSkips(t *testing.T) {
	n, ctx := newFakeNode(1), testContext(t)
	var c *Coordinator
	restart := func() {
		if c != nil {
			c.Close()
		}
		c = n.start(t)
		n.lead(t, c)
	}
	read := 0
	heartbeat := func(groupID, member string, epoch int32, want ...uint16) {
		t.Helper()
		beat := share.Heartbeat{MemberID: member, Epoch: epoch}
		if epoch == share.JoinEpoch {
			beat.Topics = []string{"data"}
		}
		if a := c.ShareHeartbeat(ctx, group.ShareHeartbeat{Group: groupID, Heartbeat: beat}); a.Code != errcode.None {
			t.Fatalf("%s of %s: %+v", member, groupID, a)
		}
		if got := takeKeyTypes(n.parts[0], &read); !slices.Equal(got, want) {
			t.Errorf("%s of %s wrote the key types %v, want %v", member, groupID, got, want)
		}
	}
	n.cfg.ShareGroup = ConfigOf(config.Default()).ShareGroup
	restart()
	heartbeat("old", "a", share.JoinEpoch, 32010, 32011)
	useKafkaKeyTypes(n.parts[0])

	restart()
	heartbeat("new", "a", share.JoinEpoch, 32010, 32011)
	heartbeat("old", "b", share.JoinEpoch, 32010, 11)
	heartbeat("old", "a", share.LeaveEpoch, 10, 11)

	restart()
	for _, id := range []string{"old", "new"} {
		if d := c.DescribeShare(ctx, id); len(d.Members) != 1 {
			t.Errorf("%s after a restart: %+v", id, d)
		}
	}
	heartbeat("new", "a", share.LeaveEpoch, 32010, 32011)
}
