package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

// probeTimeout bounds each probe of a check. They run concurrently.
const probeTimeout = 3 * time.Second

func note(level verdict.Level, fix, format string, args ...any) verdict.Note {
	return verdict.Note{Area: verdict.Routing, Level: level, Fix: fix, Detail: phrase.Brief(fmt.Sprintf(format, args...))}
}

// IsConfigured reports whether a mirror's check is to cover routing.
func (s *Service) IsConfigured() bool { return s.Enabled() || len(s.Config.Addresses) > 0 }

// Certificates knows the names for which a node's listeners are valid.
type Certificates interface {
	Covers(listener, host string) bool
}

// CheckNode tests this node's hook and certificates. canReturn says that Kafka responds after a failover.
func (s *Service) CheckNode(
	ctx context.Context, node *config.Broker, certificates Certificates, mirror string, canReturn bool,
) []verdict.Note {
	notes := s.checkCertificates(node, certificates)
	if e, ok := s.Node.Image().Mirror(mirror); ok && s.Enabled() {
		notes = append(notes, s.checkHook(ctx, e.Record, canReturn))
	}
	return notes
}

// MissingHook is the finding about a node without a hook, when another has one.
func MissingHook(node types.BrokerID) verdict.Note {
	return note(verdict.Fail, "set mirror.route.hook on every node", "node %d has no route hook", node)
}

// isMoving reports whether an operation is taking the addresses from one side to the other.
func isMoving(rec *meta.MirrorRecord) bool {
	switching := rec.Switch != nil && rec.Switch.State == meta.SwitchWorking
	returning := rec.Return.Active() && (rec.Return.Committed() || rec.Route != nil && rec.Route.Target == meta.RouteCut)
	return switching || returning || rec.Route != nil && rec.Route.State == meta.RoutePending
}

// StateOf returns a text that changes whenever an earlier check of the routing stops being valid.
func StateOf(rec *meta.MirrorRecord) string {
	return fmt.Sprint(rec.Want, rec.StartID, rec.Route, isMoving(rec))
}

func (s *Service) checkHook(ctx context.Context, rec *meta.MirrorRecord, canReturn bool) verdict.Note {
	isCut := rec.Route != nil && rec.Route.Target == meta.RouteCut
	if isMoving(rec) || isCut && !s.isAbandoned(s.Node.Image(), rec) {
		return note(verdict.Warn, "", "the route hook is not tested while the addresses are being moved")
	}
	id, cfg := s.Node.Me().ID, s.Config
	needed := []string{meta.RouteStandby}
	if canReturn {
		needed = append(needed, meta.RouteSource)
	}
	words, err := s.probe(ctx, rec.Name, needed...)
	if err != nil {
		return note(verdict.Fail, fmt.Sprintf("run %s status %s 0 on that node, as Tidemark's user", cfg.Hook, rec.Name),
			hookFailure+"%d failed: %v", id, err)
	}
	want := primary(s.Node.Image(), rec)
	for _, side := range words {
		isSide := side == meta.RouteSource || side == meta.RouteStandby || side == meta.RouteCut
		if isSide && side != want {
			fix := "tidemark mirror route " + rec.Name
			if words.isDown(want) {
				fix = downFix(want) + "; no server is up there, so move the addresses only after that"
			}
			return note(verdict.Fail, fix, "the primary is the %s, but the route hook reports %q", want, side)
		}
	}
	for _, side := range needed {
		switch {
		case words.isDown(side):
			return note(verdict.Fail, downFix(side), "%s", downText(side))
		case !words.isUp(side):
			return note(verdict.Pass, "", "the route hook responds (whether the %s is up at the balancer is not checked)", side)
		}
	}
	return note(verdict.Pass, "", "the route hook responds")
}

// checkCertificates passes if one TLS listener that applications may use is valid for all the names.
func (s *Service) checkCertificates(node *config.Broker, certificates Certificates) []verdict.Note {
	if !s.Enabled() && s.Config.Listener != "" {
		return nil // the addresses stay with the other cluster
	}
	var faults []error
	for _, l := range node.Listeners {
		if !strings.HasSuffix(node.Protocol(l.Name), "SSL") || s.Config.Listener != "" && l.Name != s.Config.Listener || len(s.Config.Addresses) == 0 {
			continue
		}
		err := s.checkCertificate(certificates, l.Name)
		if err == nil {
			return []verdict.Note{note(verdict.Pass, "", "the certificates cover the names")}
		}
		faults = append(faults, fmt.Errorf("listener %s: %w", l.Name, err))
	}
	if len(faults) == 0 {
		return nil
	}
	return []verdict.Note{note(verdict.Fail, "add the names in mirror.route.addresses to its certificate", "node %d: %v", node.NodeID, errors.Join(faults...))}
}

func (s *Service) checkCertificate(certificates Certificates, listener string) error {
	var missing []string
	for _, address := range s.Config.Addresses {
		if host, _, _ := config.SplitAddress(address); !certificates.Covers(listener, host) {
			missing = append(missing, host)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("its certificate is not valid for %s", phrase.Names(missing))
	}
	return nil
}

// CheckMirror tests what is the same on all nodes. sourceBrokers is 0 if their number is unknown.
func (s *Service) CheckMirror(ctx context.Context, rec *meta.MirrorRecord, sourceBrokers int) []verdict.Note {
	image, addresses := s.Node.Image(), s.Config.Addresses
	var notes []verdict.Note
	if rec.Want != meta.WantStopped { // they lead here then, and each probe would be audited as a failed handshake
		notes = append(checkAddresses(ctx, addresses), s.checkCluster(ctx, rec)...)
	}
	if writable := writableTopics(image); s.Config.Listener != "" && rec.FailedBack && rec.Want != meta.WantStopped && len(writable) > 0 {
		notes = append(notes, note(verdict.Warn, "move or delete those topics", "no client is sent to the primary while these topics are writable here: %s", phrase.Names(writable)))
	}
	if !s.Enabled() {
		return notes
	}
	switch why := obstacle(image, rec, nil); {
	case why != "":
		notes = append(notes, note(verdict.Warn, "fail over all of the source's mirrors", "a failover of this mirror alone would not move the addresses: %s", why))
	case switchoverObstacle(image, rec) != "":
		notes = append(notes, note(verdict.Warn, "mirror those topics too, or give their clients other addresses",
			"a switchover would not move the addresses: %s", switchoverObstacle(image, rec)))
	}
	if r := rec.Route; r != nil && r.State == meta.RouteFailed {
		notes = append(notes, note(verdict.Fail, "tidemark mirror route "+rec.Name, "the last run of the route hook failed: %s", r.Error))
	}
	own := rec.Bootstrap
	if b := rec.SourceBrokers; b != nil && slices.Equal(b.Bootstrap, own) {
		own = slices.Concat(own, b.Addresses)
	}
	if shared := slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return !slices.Contains(own, a) }); len(shared) > 0 {
		notes = append(notes, note(verdict.Fail, "give the source a separate listener, and use it with tidemark mirror alter "+rec.Name+" --source",
			"the mirror itself uses %s, so a cut would disconnect it", phrase.Names(shared)))
	}
	switch {
	case len(addresses) == 0:
		notes = append(notes, note(verdict.Warn, "set mirror.route.addresses", "the source's broker addresses and the certificates for them are not checked, and a return to Kafka cannot move running clients"))
	case len(addresses) < sourceBrokers:
		notes = append(notes, note(verdict.Warn, "route each broker's address, and list it in mirror.route.addresses",
			"the source has %d brokers, but mirror.route.addresses lists %d", sourceBrokers, len(addresses)))
	}
	return notes
}

func writableTopics(image *meta.Image) (names []string) {
	for t := range image.TopicsByName() {
		if p, _ := image.Partition(t.ID, 0); p != nil && p.Writable && t.Record.IsProduction() {
			names = append(names, t.Record.Name)
		}
	}
	return names
}

// checkCluster fails if the addresses lead to a cluster that is neither this one nor the source, as after a migration.
func (s *Service) checkCluster(ctx context.Context, rec *meta.MirrorRecord) []verdict.Note {
	if len(s.Config.Addresses) == 0 || isMoving(rec) {
		return nil
	}
	if a := s.arrivalAt(ctx, rec, meta.RouteSource); a.isStranger {
		return []verdict.Note{note(verdict.Fail, downFix(meta.RouteSource), "%v", a.wrong)}
	}
	return nil
}

// checkAddresses only warns of an address that does not respond: the source may be down, and the
// standby need not have the clients' view of the network.
func checkAddresses(ctx context.Context, addresses []string) []verdict.Note {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	notes := make([]verdict.Note, len(addresses))
	var work sync.WaitGroup
	for i, address := range addresses {
		work.Go(func() {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			switch dns, _ := errors.AsType[*net.DNSError](err); {
			case err == nil:
				conn.Close()
				notes[i] = note(verdict.Pass, "", "the addresses accept connections")
			case dns != nil && dns.IsNotFound:
				notes[i] = note(verdict.Fail, "correct the name in DNS or in mirror.route.addresses", "%s does not resolve", address)
			default:
				notes[i] = note(verdict.Warn, "check the load balancer and mirror.route.addresses", "cannot connect to %s: %v", address, err)
			}
		})
	}
	work.Wait()
	return notes
}

// hookFailure begins the finding about a node whose hook has failed.
const hookFailure = "the route hook of node "

// mergeHookFailures states once what the hooks of several nodes have in common, such as a balancer that is down.
func mergeHookFailures(notes []verdict.Note) (merged []verdict.Note) {
	place, nodes := map[string]int{}, map[string][]string{}
	for _, n := range notes {
		rest, isHookFailure := strings.CutPrefix(n.Detail, hookFailure)
		node, cause, _ := strings.Cut(rest, " ")
		if !isHookFailure {
			merged = append(merged, n)
			continue
		}
		nodes[cause] = append(nodes[cause], node)
		if at, seen := place[cause]; seen {
			merged[at].Detail = "the route hook of nodes " + phrase.Names(nodes[cause]) + " " + cause
			continue
		}
		place[cause] = len(merged)
		merged = append(merged, n)
	}
	return merged
}

// Summarize returns the distinct failures and warnings, or else one note for all that passed.
func Summarize(notes []verdict.Note) []verdict.Note {
	slices.SortFunc(notes, func(a, b verdict.Note) int {
		return cmp.Or(b.Level.Severity()-a.Level.Severity(), strings.Compare(a.Detail, b.Detail))
	})
	if notes = slices.Compact(notes); len(notes) == 0 || notes[0].Level != verdict.Pass {
		return mergeHookFailures(slices.DeleteFunc(notes, func(n verdict.Note) bool { return n.Level == verdict.Pass }))
	}
	for _, n := range notes[1:] {
		notes[0].Detail += "; " + n.Detail
	}
	return notes[:1]
}
