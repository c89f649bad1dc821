package api

import (
	"cmp"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// What the APIs of share groups (KIP-932; keys 76 to 79 and 90 to 92) have in common.

func shareAPIs() []entry {
	return []entry{
		on(wire.KeyShareGroupHeartbeat, shareGroupHeartbeat),
		on(wire.KeyShareGroupDescribe, shareGroupDescribe),
		{key: wire.KeyShareFetch, encode: shareFetch},
		on(wire.KeyShareAcknowledge, shareAcknowledge),
		on(wire.KeyDescribeShareGroupOffsets, describeShareGroupOffsets),
		on(wire.KeyAlterShareGroupOffsets, alterShareGroupOffsets),
		on(wire.KeyDeleteShareGroupOffsets, deleteShareGroupOffsets),
	}
}

// shareRules has no guards for clients' requests: their handlers call admitShare and check each topic.
func shareRules() []rule {
	rules := []rule{{wire.KeyShareState, onCluster(acl.ClusterAction, func(_ *wire.ShareStateRequest, out *wire.ShareStateResponse, code wire.ErrCode) {
		out.ErrorCode = code
	})}}
	for _, e := range shareAPIs() {
		rules = append(rules, rule{key: e.key})
	}
	return rules
}

func (c *Call) servesShares() bool { return c.Shares != nil }

// admitShare returns the error for a client that cannot do op on a share group, or nil.
func (c *Call) admitShare(op acl.Operation, groupID string) error {
	switch {
	case !c.may(op, acl.Group, groupID):
		return wire.ErrGroupAuthorizationFailed
	case !c.servesShares():
		return wire.ErrUnsupportedVersion
	}
	return nil
}

// codeAndMessage returns the two fields in which responses report an error.
func codeAndMessage(err error) (int16, *string) { return int16(CodeOf(err)), wire.MessageOf(err) }

// serveShare authorizes and serves a ShareFetch or ShareAcknowledge request. The result's
// partitions are ordered by topic.
func (c *Call) serveShare(req *ShareRequest) ShareResult {
	if err := c.admitShare(acl.Read, req.Group); err != nil {
		return ShareResult{Err: err}
	}
	req.Draining = c.draining
	req.MayRead = func(id types.TopicID) bool {
		return c.Access == nil || c.renewed().mayRef(acl.Read, topicRef{id: id, useID: true})
	}
	result := c.Shares.Serve(c.Ctx, req)
	slices.SortFunc(result.Partitions, func(a, b *SharePartitionResult) int {
		return cmp.Or(slices.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Number, b.Number))
	})
	return result
}

// shareLeader returns the leader that a client should ask after the error.
func (h *hints) shareLeader(id meta.PartitionID, err error) (leader, epoch int32) {
	h.call.notePartition(CodeOf(err), topicRef{id: id.Topic, useID: true}, id.Number, types.NoLeaderEpoch)
	broker, leaderEpoch := h.leader(id.Topic, id.Number, CodeOf(err), noHint)
	return int32(broker), int32(leaderEpoch)
}
