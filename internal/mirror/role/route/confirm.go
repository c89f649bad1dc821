package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/protocol/source"
)

// A hook knows only the side that it has chosen. Which cluster is behind that side is up to the balancer's
// configuration, so a move is confirmed by asking each address for its cluster id.

// confirmPoll is the pause before addresses are asked again, which may still be cached in DNS.
const confirmPoll = 250 * time.Millisecond

// Clusters connects to the clusters that the addresses can lead to.
type Clusters struct {
	// OwnID returns this cluster's id, and OwnLogin the configuration with which its nodes connect to each other.
	OwnID    func() string
	OwnLogin func() *source.Config
	// Open returns a client, which accepts any cluster if clusterID is empty.
	Open func(cfg *source.Config, clusterID string) *source.Client
}

// destination is where an address leads. err is set if that is unknown.
type destination struct {
	address, clusterID string
	err                error
}

// clusterOf returns the id of the cluster on a side. A return to a new Kafka moves the addresses just before it makes
// that cluster the mirror's source.
func (s *Service) clusterOf(rec *meta.MirrorRecord, side string) string {
	switch {
	case side == meta.RouteStandby:
		return s.Clusters.OwnID()
	case isMigrating(rec):
		return rec.Return.ClusterID
	}
	return rec.SourceClusterID
}

func isMigrating(rec *meta.MirrorRecord) bool {
	return rec.Return.Active() && rec.Return.Committed() && rec.Return.ClusterID != rec.SourceClusterID
}

// logins returns the ways to connect to an address, beginning with the one for the side that it should lead to.
func (s *Service) logins(rec *meta.MirrorRecord, side, address string) (list []*source.Config) {
	if side == meta.RouteStandby {
		own := *s.Clusters.OwnLogin()
		own.Bootstrap, own.Dial = []string{address}, nil // the address is outside this cluster
		list = append(list, &own)
	}
	properties := []map[string]string{rec.ClientConfig}
	if isMigrating(rec) && len(rec.Return.MirrorConfig) > 0 {
		properties = []map[string]string{rec.Return.MirrorConfig, rec.ClientConfig}
	}
	for _, p := range properties {
		if cfg, err := source.NewConfig([]string{address}, p); err == nil {
			list = append(list, cfg)
		}
	}
	return list
}

// identify asks all addresses for their cluster id.
func (s *Service) identify(ctx context.Context, rec *meta.MirrorRecord, side string) []destination {
	ctx, cancel := clock.WithTimeout(ctx, probeTimeout)
	defer cancel()
	found := make([]destination, len(s.Config.Addresses))
	var work sync.WaitGroup
	for i, address := range s.Config.Addresses {
		work.Go(func() { found[i] = s.identifyOne(ctx, s.logins(rec, side, address), address) })
	}
	work.Wait()
	return found
}

func (s *Service) identifyOne(ctx context.Context, logins []*source.Config, address string) destination {
	failure := errors.New("the mirror's client properties are invalid")
	for i, cfg := range logins {
		client := s.Clusters.Open(cfg, "")
		md, err := client.Metadata(ctx, []string{})
		client.Close()
		if err == nil {
			return destination{address: address, clusterID: md.ClusterID}
		}
		if i == 0 {
			failure = err
		}
	}
	return destination{address: address, err: failure}
}

// arrival is what the addresses have said after a move.
type arrival struct {
	// wrong describes the addresses that lead to another cluster, and unknown those that have not said where they lead.
	wrong, unknown error
	// isStranger is set if one leads to neither side.
	isStranger bool
}

// isOfOtherSource reports whether an address that leads to a cluster can belong to the mirror of another source.
// The addresses are a setting of the node, whereas the hook moves those of one mirror.
func (s *Service) isOfOtherSource(rec *meta.MirrorRecord, clusterID string) bool {
	for e := range s.Node.Image().Mirrors() {
		other := e.Record
		if other.SourceClusterID == rec.SourceClusterID {
			continue
		}
		isRoutedHere := lastSide(other.Route) == meta.RouteStandby
		if clusterID == other.SourceClusterID || isRoutedHere && clusterID == s.Clusters.OwnID() {
			return true
		}
	}
	return false
}

func (s *Service) arrivalAt(ctx context.Context, rec *meta.MirrorRecord, side string) (a arrival) {
	want := s.clusterOf(rec, side)
	if want == "" { // the mirror has never reached its source
		return a
	}
	var wrong, unknown []string
	var reached string
	var cause error
	found := s.identify(ctx, rec, side)
	// If no address has moved, one that seems to be another mirror's is more likely this one's.
	hasArrived := slices.ContainsFunc(found, func(d destination) bool { return d.clusterID == want })
	for _, d := range found {
		isForeign := hasArrived && s.isOfOtherSource(rec, d.clusterID)
		switch {
		case d.err != nil:
			unknown, cause = append(unknown, d.address), d.err
		case d.clusterID != want && !isForeign:
			wrong, reached = append(wrong, d.address), d.clusterID
			isSide := d.clusterID == s.Clusters.OwnID() || d.clusterID == s.clusterOf(rec, meta.RouteSource)
			a.isStranger = a.isStranger || !isSide
		}
	}
	if len(wrong) > 0 {
		a.wrong = fmt.Errorf("cluster %s responds at %s, but the %s is cluster %s", reached, phrase.Names(wrong), side, want)
	}
	if len(unknown) > 0 {
		a.unknown = fmt.Errorf("this node cannot read the cluster id at %s: %w", phrase.Names(unknown), cause)
	}
	return a
}

// confirm follows a hook's move. It fails if the addresses lead elsewhere. A node need not have the clients' view of the
// network, so addresses that it cannot identify are only a doubt, except when the source side has to change its cluster.
func (s *Service) confirm(ctx context.Context, mirror string, r meta.Route) (doubt, failure error) {
	e, exists := s.Node.Image().Mirror(mirror)
	if !exists || r.Target == meta.RouteCut {
		return nil, nil
	}
	isNewCluster := r.Target == meta.RouteSource && isMigrating(e.Record)
	if len(s.Config.Addresses) == 0 {
		if isNewCluster {
			return nil, errors.New("without mirror.route.addresses, nothing shows that they lead to the new Kafka and not to the old one")
		}
		return nil, nil
	}
	until := clock.Now(ctx).Add(time.Duration(s.Config.TimeoutMs) * time.Millisecond)
	a := s.arrivalAt(ctx, e.Record, r.Target)
	for a.wrong != nil && !a.isStranger && clock.Now(ctx).Before(until) && clock.Sleep(ctx, confirmPoll) == nil {
		a = s.arrivalAt(ctx, e.Record, r.Target)
	}
	switch {
	case a.isStranger && r.Target == meta.RouteSource:
		return nil, s.disconnectStranger(ctx, mirror, r, a.wrong)
	case a.wrong != nil:
		return nil, a.wrong
	case isNewCluster:
		return nil, a.unknown
	}
	return a.unknown, nil
}

// disconnectStranger keeps the clients from a cluster that is not the primary. They retry until the addresses move again.
func (s *Service) disconnectStranger(ctx context.Context, mirror string, r meta.Route, wrong error) error {
	fix := downFix(meta.RouteSource)
	if _, err := runHook(ctx, s.Config, meta.RouteCut, mirror, r.Sequence); err != nil {
		return fmt.Errorf("%w, and the hook cannot disconnect the clients from it (%w); %s", wrong, err, fix)
	}
	return fmt.Errorf("%w, so the clients have been disconnected; %s", wrong, fix)
}
