// Package route cuts and moves the source's broker addresses through the operator's hook.
//
// Each request is first written to the mirror's record, with a sequence number and the broker
// that is to run it. If that broker dies, or leaves the addresses cut, another one moves them to
// the side that the metadata makes the primary. A hook that has failed is not run again by itself.
package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// Node is the broker that the service runs on.
type Node interface {
	Image() *meta.Image
	Me() control.Me
	Now() types.Millis
}

// Deps is all that the service may use.
type Deps struct {
	Config   config.Route
	Node     Node
	Clusters Clusters
	// Update changes a mirror's record, and returns once the image shows the change.
	Update func(ctx context.Context, mirror string, change func(*meta.MirrorRecord) error) error
	Emit   func(status.Event)
	// Start runs f in a goroutine that the node waits for after it has canceled Ctx.
	Start func(f func())
	Ctx   context.Context
}

// Service runs a node's route hook. Without a hook it does nothing.
type Service struct {
	Deps

	mu sync.Mutex
	// The following are by mirror, and guarded by mu.
	reserved   map[string]int  // operations in progress on this node
	runs       map[string]*run // hooks that are running
	recovering map[string]bool
}

// New returns an idle service.
func New(d Deps) *Service {
	return &Service{Deps: d, reserved: map[string]int{}, runs: map[string]*run{}, recovering: map[string]bool{}}
}

var errUnchanged = errors.New("the route needs no change")

// Enabled reports whether this node has a hook.
func (s *Service) Enabled() bool { return s.Config.Hook != "" }

// Reserve marks an operation as in progress on this node. A cut that it makes lasts until it
// calls Move or release.
func (s *Service) Reserve(mirror string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved[mirror]++
	return func() {
		s.mu.Lock()
		if s.reserved[mirror]--; s.reserved[mirror] == 0 {
			delete(s.reserved, mirror)
		}
		s.mu.Unlock()
		s.Notice(mirror)
	}
}

// SwitchoverObstacle says why a switchover would leave the addresses alone, or "".
func (s *Service) SwitchoverObstacle(rec *meta.MirrorRecord) string {
	return switchoverObstacle(s.Node.Image(), rec)
}

// ReturnObstacle says why a return of topics to Kafka leaves the addresses alone, or "".
func (s *Service) ReturnObstacle(rec *meta.MirrorRecord, returning []string) string {
	return obstacle(s.Node.Image(), rec, returning)
}

// Cut cuts the addresses for a return of topics to Kafka, and waits for the hook. It does nothing
// if other topics stay here.
func (s *Service) Cut(ctx context.Context, mirror string, returning []string) error {
	r, err := s.cut(ctx, mirror, returning)
	if err == nil && r != nil && r.State != meta.RouteDone {
		err = errors.New(status.RouteOf(mirror, r).Message)
	}
	return err
}

// CutForSwitchover cuts the addresses and returns the request with the hook's outcome, or nil if
// the addresses stay. The caller has reserved the mirror.
func (s *Service) CutForSwitchover(ctx context.Context, mirror string) (*meta.Route, error) {
	return s.cut(ctx, mirror, nil)
}

func (s *Service) cut(ctx context.Context, mirror string, returning []string) (*meta.Route, error) {
	return s.request(ctx, mirror, func(rec *meta.MirrorRecord) error {
		switch {
		case obstacle(s.Node.Image(), rec, returning) != "", len(returning) == 0 && s.SwitchoverObstacle(rec) != "":
			return errUnchanged
		case len(returning) == 0 && rec.Want == meta.WantStopped:
			return fmt.Errorf("mirror %s has been failed over: %w", mirror, status.ErrState)
		case len(returning) == 0 && rec.Route != nil && rec.Route.Target == meta.RouteCut:
			return fmt.Errorf("broker %d has cut them for another switchover: %w; try again when that has ended", rec.Route.Broker, status.ErrState)
		}
		s.assign(rec, meta.RouteCut)
		return nil
	})
}

// Move ends a cut, or repeats a move that has failed: it sends the addresses to the primary and
// waits for the hook. It returns nil if there was nothing to do. The end of ctx does not stop it.
func (s *Service) Move(_ context.Context, mirror string) *status.Route {
	target := ""
	r, err := s.request(s.Ctx, mirror, func(rec *meta.MirrorRecord) error {
		if r := rec.Route; r == nil || r.Target != meta.RouteCut && r.State == meta.RouteDone {
			return errUnchanged
		}
		target = primary(s.Node.Image(), rec)
		s.assign(rec, target)
		return nil
	})
	if err != nil && target != "" {
		r = &meta.Route{Target: target, State: meta.RouteFailed, Error: err.Error()}
	}
	return status.RouteOf(mirror, r)
}

// Promoted moves the addresses after a promotion of topics, or of the whole mirror if none are
// named. It reports where they lead or why they stay, and returns nil if there is no hook.
func (s *Service) Promoted(ctx context.Context, mirror string, topics []string) *status.Route {
	e, ok := s.Node.Image().Mirror(mirror)
	if !ok || !s.Enabled() && e.Record.Route == nil {
		return nil
	}
	why := promotionObstacle(s.Node.Image(), e.Record)
	switch {
	case !s.Enabled():
		why = fmt.Sprintf("broker %d has no mirror.route.hook", s.Node.Me().ID)
	case len(topics) > 0:
		why = "only some topics were selected"
	case e.Record.Return.Active():
		why = "a return to Kafka is in progress"
	default:
		if moved := s.Move(ctx, mirror); moved != nil {
			return moved
		}
	}
	if e, ok = s.Node.Image().Mirror(mirror); ok && e.Record.Route != nil && e.Record.Route.Target == meta.RouteStandby {
		return status.RouteOf(mirror, e.Record.Route)
	}
	why = cmp.Or(why, "the mirror had been failed over before")
	return &status.Route{Target: meta.RouteStandby, State: status.RouteSkipped, Error: why,
		Message: fmt.Sprintf("The clients' broker addresses were not moved: %s. To move all clients here, run `tidemark mirror route %s --to standby`.", why, mirror)}
}

// Repeat runs the hook at an operator's request.
func (s *Service) Repeat(ctx context.Context, mirror string, req status.RouteRequest) (status.Route, error) {
	image := s.Node.Image()
	e, ok := image.Mirror(mirror)
	if !ok {
		return status.Route{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, mirror)
	}
	target, err := s.chooseTarget(image, e.Record, req.To)
	if err != nil {
		return status.Route{}, err
	}
	// One balancer that reaches the side is enough, because another may be at the site that was lost.
	words, _ := s.probe(ctx, mirror, target) // a hook whose status fails may still move the addresses
	if words.isDownEverywhere(target) {
		return status.Route{}, fmt.Errorf("mirror %s: %s: %w; %s", mirror, downText(target), status.ErrState, downFix(target))
	}
	if req.DryRun {
		text := fmt.Sprintf("This moves the source's broker addresses to the %s and closes the clients' connections to the other cluster.", target)
		if atSource, here := placement(image, e.Record); target == meta.RouteStandby && len(atSource) > 0 || target == meta.RouteSource && len(here) > 0 {
			text += fmt.Sprintf(" The %s is NOT the primary of all of the mirror's topics.", target)
		}
		if words.isDown(target) {
			text += fmt.Sprintf(" One of the load balancers has no server up on the %s side.", target)
		}
		return status.Route{Target: target, State: status.RouteSkipped, Message: text}, nil
	}
	r, err := s.request(ctx, mirror, func(rec *meta.MirrorRecord) error {
		target, err := s.chooseTarget(s.Node.Image(), rec, req.To)
		if err == nil {
			s.assign(rec, target)
		}
		return err
	})
	if err != nil {
		return status.Route{}, err
	}
	return *status.RouteOf(mirror, r), nil
}

func (s *Service) chooseTarget(image *meta.Image, rec *meta.MirrorRecord, to string) (string, error) {
	switch {
	case to != "" && to != meta.RouteSource && to != meta.RouteStandby:
		return "", fmt.Errorf("%w: the target must be source or standby, not %q", mirrorconfig.ErrSpec, to)
	case !s.Enabled():
		return "", fmt.Errorf("broker %d has no route hook: %w; set mirror.route.hook in its configuration and restart it", s.Node.Me().ID, status.ErrState)
	case rec.Route != nil && rec.Route.Target == meta.RouteCut && !s.isAbandoned(image, rec):
		return "", fmt.Errorf("mirror %s: an operation on broker %d has cut the addresses and will move them: %w; let it finish or cancel it", rec.Name, rec.Route.Broker, status.ErrState)
	case to != "":
		return to, nil
	}
	side := primary(image, rec)
	if why := promotionObstacle(image, rec); why != "" && side != lastSide(rec.Route) && side == meta.RouteStandby {
		return "", fmt.Errorf("mirror %s: %s: %w; choose a side with --to", rec.Name, why, status.ErrState)
	}
	return side, nil
}

// assign makes this node responsible for a new request. Its sequence number is the time, so that
// it also rises across a recreated mirror, restored metadata and a move made by hand.
func (s *Service) assign(rec *meta.MirrorRecord, target string) {
	me, now := s.Node.Me(), s.Node.Now()
	next := &meta.Route{Target: target, Previous: lastSide(rec.Route), Sequence: int64(now), State: meta.RoutePending, At: now, Broker: me.ID, BrokerEpoch: me.Epoch}
	if rec.Route != nil {
		next.Sequence = max(next.Sequence, rec.Route.Sequence+1)
	}
	rec.Route = next
}

// request records what change assigns and returns it with the hook's outcome, or nil if there was no request.
func (s *Service) request(ctx context.Context, mirror string, change func(*meta.MirrorRecord) error) (*meta.Route, error) {
	if !s.Enabled() {
		return nil, nil
	}
	var asked *meta.Route
	err := s.Update(ctx, mirror, func(rec *meta.MirrorRecord) error {
		err := change(rec)
		asked = rec.Route
		return err
	})
	switch {
	case errors.Is(err, errUnchanged):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return s.await(ctx, mirror, *asked)
}
