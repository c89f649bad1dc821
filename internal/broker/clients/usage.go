package clients

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/protocol/wire"
)

// essentialAPIs are those without which a producer or a classic consumer stops.
var essentialAPIs = [...]wire.Key{
	wire.KeyProduce, wire.KeyFetch, wire.KeyListOffsets, wire.KeyMetadata, wire.KeyOffsetCommit, wire.KeyOffsetFetch,
	wire.KeyFindCoordinator, wire.KeyJoinGroup, wire.KeyHeartbeat, wire.KeySyncGroup, wire.KeyInitProducerId,
	wire.KeyAddPartitionsToTxn, wire.KeyAddOffsetsToTxn, wire.KeyEndTxn, wire.KeyTxnOffsetCommit,
}

// protocolUse is what a connection has used of the protocol.
type protocolUse struct {
	// versions has the last version of each of the essentialAPIs plus one, or 0.
	versions   [len(essentialAPIs)]int16
	negotiates bool
	mechanism  string
}

func (u *protocolUse) observe(req *wire.Request) {
	if i := slices.Index(essentialAPIs[:], req.Key); i >= 0 {
		u.versions[i] = req.Version + 1
	}
	u.negotiates = u.negotiates || req.Key == wire.KeyApiVersions
	if req.Key == wire.KeySaslHandshake {
		msg, _ := req.Decode() // the handler reports a malformed request
		if in, ok := msg.(*kmsg.SASLHandshakeRequest); ok {
			u.mechanism = shorten(in.Mechanism)
		}
	}
}

// Uses lists what the connected applications that may use selected topics need of a cluster.
func (r *Registry) Uses(selected func(topic string) bool) (uses []clientinfo.Use) {
	for _, c := range r.Connections() {
		c.mu.Lock()
		client, used := c.client, c.used
		c.mu.Unlock()
		if !isProducerOrConsumer(client) || !client.MayUse(selected) {
			continue
		}
		by, kind := []string{client.ClientID}, clientinfo.PinsVersion
		if used.negotiates {
			kind = clientinfo.UsesVersion
		}
		for i, next := range used.versions {
			if next > 0 {
				name := kmsg.NameForKey(int16(essentialAPIs[i]))
				uses = append(uses, clientinfo.Use{Kind: kind, Name: name, Value: int64(next - 1), By: by})
			}
		}
		if used.mechanism != "" {
			uses = append(uses, clientinfo.Use{Kind: clientinfo.UsesMechanism, Name: used.mechanism, By: by})
		}
	}
	return clientinfo.MergeUses(uses)
}

func isProducerOrConsumer(c Client) bool {
	return c.ProducedAt > 0 || c.FetchedAt > 0 || c.Member || c.TransactionalID != ""
}
