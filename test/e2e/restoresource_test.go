package e2e

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

func TestRestoreAtATidemarkSource(t *testing.T) {
	t.Parallel()
	good := harness.Values("good", 20)
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	standby := startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	src.Produce(t, "orders", 0, good...)
	atSource, here, op := src.Admin(t), standby.Admin(t), operate(t, standby)
	commit(t, atSource, "readers", "orders", 12)
	awaitEnd(t, standby, "orders", 0, 20)
	harness.Eventually(t, "the group is here", func() bool { return committed(t, here, "readers", "orders", 0) == 12 })
	at := moment(t, op)
	restore := func(args ...string) []string {
		return append([]string{"mirror", "restore", "m", "--at", at, "--yes"}, args...)
	}
	for want, args := range map[string][]string{
		"need --to-source":          {"--group", "readers"},
		"exactly one of":            {"--to-source", "--topic", "orders"},
		"must name the same topics": {"--to-source", "--topic", "orders", "--replace", "other"},
		"no history of topic":       {"--to-source", "--replace", "other"},
		"no offsets of group":       {"--to-source", "--group", "nobody"},
		"source's ACLs":             {"--to-source", "--acls"},
		"only with --replace":       {"--to-source", "--prefix", "old.", "--fence-acl"},
		"is out of date":            {"--to-source", "--prefix", "old.", "--plan", "0123"},
		"take none of its options":  {"--to-source", "--abort"},
	} {
		if said := op.fails(restore(args...)...); !strings.Contains(strings.Join(strings.Fields(said), " "), want) {
			t.Errorf("%v: want %q in:\n%s", args, want, said)
		}
	}

	for range 2 { // the same mistake twice
		commit(t, atSource, "readers", "orders", 20)
		op.run(restore("--to-source", "--group", "readers")...)
		if got := committed(t, atSource, "readers", "orders", 0); got != 12 {
			t.Fatalf("the group is at %d", got)
		}
	}

	src.Produce(t, "orders", 0, "bad")
	deleteRecordsOf(t, src, "orders", 15)
	op.run(restore("--to-source", "--topic", "orders", "--prefix", "old.")...)
	wantRestored(t, src, "old.orders", good)
	awaitEnd(t, standby, "old.orders", 0, 20)

	var plan reports.SourceRestorePlan
	if op.json(&plan, restore("--to-source", "--replace", "orders", "--dry-run")...); len(plan.Topics) != 1 || plan.Topics[0].Offsets != 20 || plan.Topics[0].Newer != 1 {
		t.Fatalf("%+v", plan)
	}
	if said := op.fails(restore("--to-source", "--replace", "orders", "--plan", plan.Plan, "--at", "0s")...); !strings.Contains(said, "out of date") {
		t.Errorf("the plan holds for another time:\n%s", said)
	}
	if said, _ := op.run(restore("--to-source", "--replace", "orders", "--plan", plan.Plan)...); !strings.Contains(said,
		"--to-source --finish") {
		t.Errorf("it does not say how to put retention back:\n%s", said)
	}
	wantRestored(t, src, "orders", good)
	var entries []struct{ ID string }
	if op.json(&entries, "vault", "list"); len(entries) != 1 {
		t.Fatalf("the vault has %v", entries)
	}
	if saved, _ := op.run("vault", "export", entries[0].ID); !strings.Contains(saved, `"bad"`) {
		t.Errorf("the vault has %s", saved)
	}
	src.Produce(t, "orders", 0, "new")
	op.run(restore("--to-source", "--replace", "orders", "--plan", plan.Plan)...) // it is done, so nothing happens
	awaitEnd(t, standby, "orders", 0, 21)
	wantRestored(t, standby, "orders", append(slices.Clone(good), "new"))
	harness.Eventually(t, "the group is on both clusters", func() bool {
		return committed(t, atSource, "readers", "orders", 0) == 12 && committed(t, here, "readers", "orders", 0) == 12
	})
}
