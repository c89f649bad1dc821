package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// The last argument of the hook's status action. The probe is not an action of its own, because a hook that was
// written before it might take an unknown action for a move, and a forced SSH command takes no further argument.
const (
	statusOnly        = 0
	statusWithServers = 1
)

// healthCheckPause lets the balancer notice a server that has just started. The shipped one checks every second.
const healthCheckPause = 1200 * time.Millisecond

// report holds the words that the hook's status action printed, for one or more balancers.
type report []string

func (r report) isDown(side string) bool { return slices.Contains(r, side+"=down") }
func (r report) isUp(side string) bool   { return slices.Contains(r, side+"=up") && !r.isDown(side) }

func (r report) isDownEverywhere(side string) bool {
	return r.isDown(side) && !slices.Contains(r, side+"=up")
}

// probe asks the hook for its status. It asks a second time before it reports one of the sides as down.
func (s *Service) probe(ctx context.Context, mirror string, sides ...string) (report, error) {
	r, err := s.askStatus(ctx, mirror)
	if err != nil || !slices.ContainsFunc(sides, r.isDown) {
		return r, err
	}
	if err := clock.Sleep(ctx, healthCheckPause); err != nil {
		return r, err
	}
	return s.askStatus(ctx, mirror)
}

func (s *Service) askStatus(ctx context.Context, mirror string) (report, error) {
	cfg := s.Config
	cfg.TimeoutMs = min(cfg.TimeoutMs, types.Millis(probeTimeout.Milliseconds()))
	output, err := runHook(ctx, cfg, "status", mirror, statusWithServers)
	if err != nil && !errors.Is(err, errKilled) {
		output, err = runHook(ctx, cfg, "status", mirror, statusOnly)
	}
	return strings.Fields(output), err
}

// CheckTarget fails if an operation would move the addresses to a side that has no server up at the balancer.
// returning lists the topics of a return to Kafka, and is empty for a switchover. A hook that fails, or that
// does not report its servers, holds nothing back.
func (s *Service) CheckTarget(ctx context.Context, rec *meta.MirrorRecord, returning []string) error {
	side, stays := meta.RouteSource, obstacle(s.Node.Image(), rec, returning)
	if len(returning) == 0 {
		side, stays = meta.RouteStandby, s.SwitchoverObstacle(rec)
	}
	if !s.Enabled() || stays != "" {
		return nil
	}
	if r, _ := s.probe(ctx, rec.Name, side); r.isDown(side) {
		return fmt.Errorf("%s; %s", downText(side), downFix(side))
	}
	return nil
}

func downText(side string) string {
	return fmt.Sprintf("the load balancer has no server up on the %s side, so clients could not connect there", side)
}

func downFix(side string) string {
	servers := "this cluster's nodes"
	if side == meta.RouteSource {
		servers = "Kafka's brokers"
	}
	return fmt.Sprintf("on every balancer, point the %s backends at %s and check that it can reach them", side, servers)
}
