package health

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

const connectTimeout = 3 * time.Second

// Peers is how a node reaches the others.
type Peers struct {
	Config  *source.Config
	Options source.Options
	Brokers []source.Broker
}

// tryPeers opens a new connection to each other node, because the open ones outlive a change of credentials.
// It reports only rejections: a node that is down shows in the replicas.
func (n *Node) tryPeers(ctx context.Context) []verdict.Note {
	p := n.Peers()
	if p.Config == nil || p.Config.SASL == nil && p.Config.TLS == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	errs := make([]error, len(p.Brokers))
	var work sync.WaitGroup
	for i, b := range p.Brokers {
		work.Go(func() {
			cfg := *p.Config
			cfg.Bootstrap = []string{b.Address()}
			client := source.Open(&cfg, p.Options)
			defer client.Close()
			errs[i] = client.ProbeBootstrap(ctx)
		})
	}
	work.Wait()
	i := slices.IndexFunc(errs, source.IsRejection)
	if i < 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Replication, Level: verdict.Fail,
		Detail: fmt.Sprintf("node %d cannot open a new connection to node %d, so replication stops when the open ones end: %s",
			n.ID, p.Brokers[i].ID, phrase.Brief(errs[i].Error())),
		Fix: "make the credentials of the inter-broker listener match: set the password in sasl.jaas.config on every node, " +
			"or change it back with `tidemark user passwd`; for TLS, check the nodes' trust stores"}}
}
