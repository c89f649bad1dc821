package verify

import (
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// verifyLook is how often the loop looks whether a comparison is due.
const verifyLook = time.Second

// Loop compares the partitions led here with the source again and again
// (mirror.verify.interval.ms), at a bounded rate. The time of the last one is in
// its report, so that a restart begins no new one early.
func (verifier *Verifier) Loop(link *host.Link) {
	var failedAt time.Time
	for host.Sleep(link.Ctx, min(verifyLook, mirrorconfig.Duration(max(link.Settings().VerifyIntervalMs, 50)))) {
		s := link.Settings()
		if s.VerifyIntervalMs < 0 || !link.IsRunning() || link.Client == nil {
			continue
		}
		if _, met := link.Health.Last(host.SyncTopics); !met {
			continue // the source has not been reached yet
		}
		ended := types.Millis(0)
		if last := verifier.reports.latest(link.Name); last != nil {
			ended = last.Ended
		}
		if verifier.env.Node.Now()-ended < s.VerifyIntervalMs || clock.Since(link.Ctx, failedAt) < verifyRetry {
			continue
		}
		if err := verifier.verifyOnce(link); err != nil {
			failedAt = clock.Now(link.Ctx)
			link.NoteFault(syncVerify, err)
		} else {
			link.Health.OK(syncVerify)
		}
	}
}

// verifyRetry is the pause after a comparison that came to nothing.
const verifyRetry = 30 * time.Second

// syncVerify names the comparison among the syncs whose health is told.
const syncVerify = "verify"

func (verifier *Verifier) verifyOnce(link *host.Link) error {
	v, err := verifier.newVerification(link.Name)
	if err != nil {
		return err
	}
	defer v.client.Close()
	v.background = true
	v.throttle = host.NewThrottle(link.Ctx, link.Settings().VerifyBytesPerSec)
	v.report = func(status.Verify) { v.throttle.Set(link.Settings().VerifyBytesPerSec) }
	began := verifier.env.Node.Now()
	if err := v.run(link.Ctx, link.Name); err != nil {
		return err
	}
	verifier.keepReport(v, link.Name, began)
	return nil
}

// keepReport keeps a comparison that has ended, and tells of it.
func (verifier *Verifier) keepReport(v *verification, name string, began types.Millis) {
	r := &status.VerifyReport{
		Format: 1, Software: verifier.env.Version, ClusterID: verifier.env.Node.ClusterID(), Node: verifier.env.Node.NodeID(),
		Began: began, Ended: verifier.env.Node.Now(), Background: v.background, Result: v.result,
	}
	if e, ok := verifier.env.Node.Image().Mirror(name); ok {
		r.SourceClusterID, r.Source = e.Record.SourceClusterID, e.Record.Bootstrap
	}
	verifier.reports.keep(r)
	s := r.Summary()
	mt := verifier.env.Metrics.Mirror
	mt.VerifyEnd.WithLabelValues(name).Set(float64(r.Ended) / 1000)
	mt.VerifyDifferent.WithLabelValues(name).Set(float64(s.Different))
	mt.VerifyUnproved.WithLabelValues(name).Set(float64(s.Unproved))
	mt.VerifyBytes.WithLabelValues(name).Add(float64(s.Bytes))
	for _, p := range r.Result.Partitions {
		if p.Difference != "" {
			verifier.env.Emit(status.Event{
				At: r.Ended, Mirror: name, Kind: eventlog.VerifyDiffers, Topic: p.Topic, Partition: p.Partition, From: p.VerifiedTo, To: types.NoOffset,
				Message: fmt.Sprintf("%s-%d: differs from the source at offset %d: %s; report %s", p.Topic, p.Partition, p.VerifiedTo, p.Difference, status.OrNone(r.File)),
			})
		}
	}
	if s.Different == 0 {
		verifier.env.Emit(status.Event{
			At: r.Ended, Mirror: name, Kind: eventlog.VerifyDone, Partition: -1, From: types.NoOffset, To: types.NoOffset,
			Message: fmt.Sprintf("mirror %s: %d partitions compared with the source, %d bytes, no difference, %d not finished; report %s", name, s.Partitions, s.Bytes, s.Unproved, status.OrNone(r.File)),
		})
	}
}
