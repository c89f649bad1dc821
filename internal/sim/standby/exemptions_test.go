package standby

import (
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/log"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/vault"
	"tidemark/internal/vfs"
)

// scene is a standby that has copied some batches, and whose checker believes in one more.
type scene struct {
	*checker
	t       *testing.T
	part    *copyPart
	shadow  *shadow
	missing workload.Batch
}

func newScene(t *testing.T) *scene {
	o, err := Swarm(1, "calm")
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(1, &o, &mutation{}, nil)
	for len(w.node.parts) == 0 || len(w.check.of(w.node.parts[0]).Batches) == 0 {
		w.Act("produce", w.k.Dice("test"))
		if !w.k.RunUntil(w.k.Now+time.Second, 0) || w.k.Now > time.Minute {
			t.Fatalf("nothing was copied: %v", w.k.Failure)
		}
	}
	s := &scene{checker: w.check, t: t, part: w.node.parts[0], shadow: w.check.of(w.node.parts[0])}
	s.missing = workload.Batch{Base: s.shadow.End, Next: s.shadow.End + 1, Raw: []byte("in no log and no vault")}
	return s
}

// restart has the checker look at the log after a restart that lost the missing batch.
func (s *scene) restart(lostPower, synced bool) {
	s.shadow.Batches, s.shadow.lostPower, s.shadow.synced = append(s.shadow.Batches, s.missing), lostPower, s.missing.Base
	if synced {
		s.shadow.synced = s.missing.Next
	}
	s.opened(s.part)
}

// fillVault gives the node a full vault, which drops a batch if drops is set and else rejects it.
func (s *scene) fillVault(drops bool) {
	disk, b := vfs.NewMem(), s.shadow.Batches[0]
	full, err := vault.Open(vault.Options{FS: disk, Dir: "/vault", MaxBytes: 1, MaxAge: -1, Now: s.w.node.clock.Now})
	if err != nil {
		s.t.Fatal(err)
	}
	file, err := disk.Create("/segment")
	if err == nil {
		_, err = file.WriteAt(b.Raw, 0)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	removal := log.Removal{TopicPartition: s.part.tp, Cause: log.CauseDivergence, From: b.Base, To: b.Next, LeaderHighWatermark: types.NoOffset,
		Ranges: []log.RemovedRange{{Path: "/segment", File: file, From: b.Base, To: b.Next, Len: int64(len(b.Raw))}}}
	if drops {
		removal.LeaderHighWatermark = 0
	}
	if _, err := full.Keep(removal); (err == nil) != drops {
		s.t.Fatalf("Keep returned %v", err)
	}
	s.w.node.vault = full
}

func TestExemptionsAreCountedAndEndWhereTheyShould(t *testing.T) {
	for name, c := range map[string]struct {
		exemption kernel.Exemption
		lose      func(s *scene, within bool)
	}{
		"only unsynced records":   {kernel.UnsyncedAtPowerLoss, func(s *scene, within bool) { s.restart(true, !within) }},
		"only after a power loss": {kernel.UnsyncedAtPowerLoss, func(s *scene, within bool) { s.restart(within, false) }},
		"a full vault at a restart": {kernel.DroppedByFullVault, func(s *scene, within bool) {
			s.fillVault(within)
			s.restart(false, true)
		}},
		"a full vault at a truncation": {kernel.DroppedByFullVault, func(s *scene, within bool) {
			s.fillVault(within)
			s.mustBeKept(s.part, s.shadow, &s.missing, nil, nil)
		}},
	} {
		for _, within := range []bool{true, false} {
			s := newScene(t)
			c.lose(s, within)
			failure, counted := s.w.k.Failure, s.w.k.Probes[c.exemption.Probe()] > 0
			if counted != within || (failure == nil) != within || !within && failure.Invariant != "VaultComplete" {
				t.Errorf("%s, within the exemption %v: counted %v, found %v", name, within, counted, failure)
			}
		}
	}
}
