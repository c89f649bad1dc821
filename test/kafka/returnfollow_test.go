//go:build kafka

package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestReturnFollowsThePrimary changes one thing of each kind on three nodes between --copy-only and the cutover.
func TestReturnFollowsThePrimary(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		k := startScramKafka(t, v)
		k.setPassword("removed", "old")
		k.setPassword("rotated", "old")
		r := returnCase{newRoundTrip(t, k.AdminBootstrap(), 3, "super.users=User:ANONYMOUS", "authorizer=acl"), "follow", k.Bootstrap()}
		here := r.admin(r.here)
		setPassword := func(user, password string) {
			results, err := here.AlterUserSCRAMs(r.ctx, nil,
				[]kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
			must.NoError(t, err, results.Error())
		}
		grown, trimmed := r.seed(r.kafka, ".grown", "retention.ms", "99999999"), r.seed(r.kafka, ".trimmed")
		deleted, recreated := r.seed(r.kafka, ".deleted"), r.seed(r.kafka, ".recreated")
		r.commit(r.kafka, "readers", grown, 3)
		right := kadm.NewACLs().Allow("User:rotated").AllowHosts("*").Topics(grown).
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite)
		r.grant(right)
		setPassword("removed", "old")
		setPassword("rotated", "old")
		r.mirrorOpenly(grown, trimmed, deleted, recreated)
		eventually(t, time.Minute, "the group is mirrored", func() error {
			offsets, err := here.FetchOffsets(r.ctx, "readers")
			if _, found := offsets.Lookup(grown, 0); !found {
				return fmt.Errorf("it has no offset: %v", err)
			}
			return nil
		})
		countRights := func(admin *kadm.Client, want int) {
			eventually(t, time.Minute, "the ACLs", func() error {
				found, err := admin.DescribeACLs(r.ctx, right)
				if err == nil && len(found[0].Described) != want {
					return fmt.Errorf("%+v, want %d", found, want)
				}
				return err
			})
		}
		countRights(here, 1)
		r.mirror("failover", "--yes")
		r.write(r.here, trimmed, 0, 5, "stay")
		r.goBack(0, "", "--copy-only")

		_, err := here.DeleteTopics(r.ctx, deleted, recreated)
		must.NoError(t, err)
		r.seed(r.here, ".recreated")
		r.write(r.here, recreated, 1, 3, "second life")
		created := r.seed(r.here, ".created", "retention.ms", "88888888")
		r.transact(r.here, created, 6)
		r.set(grown, "retention.ms", "999999999")
		_, err = here.CreatePartitions(r.ctx, 1, grown)
		must.NoError(t, err, r.trim(trimmed, 12))
		r.write(r.here, grown, 2, 4, "new partition")
		_, err = here.DeleteGroup(r.ctx, "readers")
		must.NoError(t, err)
		_, err = here.DeleteACLs(r.ctx, right)
		must.NoError(t, err)
		_, err = here.AlterUserSCRAMs(r.ctx, []kadm.DeleteSCRAM{{User: "removed", Mechanism: kadm.ScramSha512}}, nil)
		must.NoError(t, err)
		setPassword("rotated", "new")
		setPassword("added", "new")
		topics := []string{grown, trimmed, recreated, created}
		want := r.read(r.here, topics...)

		result := r.goBack(0, "")
		t.Logf("writes paused for %d ms", result.PauseMs)
		r.requireEqual(want, r.read(r.kafka, topics...))
		r.requireSettings(grown, "retention.ms=999999999")
		r.requireSettings(created, "retention.ms=88888888")
		countRights(k.admin, 0)
		listed, err := k.admin.ListTopics(r.ctx)
		must.NoError(t, err)
		offsets, _ := k.admin.FetchOffsets(r.ctx, "readers") // a deleted group has none
		if _, hasOffset := offsets.Lookup(grown, 0); hasOffset || listed.Has(deleted) {
			t.Errorf("Kafka keeps the deleted group (%t) or topic", hasOffset)
		}
		for login, works := range map[[2]string]bool{
			{"rotated", "new"}: true, {"added", "new"}: true, {"rotated", "old"}: false, {"removed", "old"}: false,
		} {
			if err := connectWith(t, scramFile(t, login[0], login[1]), k.Bootstrap()); (err == nil) != works {
				t.Errorf("authenticating at Kafka as %v: %v", login, err)
			}
		}
		r.awaitStandby(r.kafka, topics...)
	})
}
