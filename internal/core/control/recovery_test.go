package control_test

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Brokers 1 and 2 are in sync and 3 is not. All crash; those with a log return and report it.
func TestRecoveryAfterCrash(t *testing.T) {
	type logs = map[types.BrokerID]meta.LogReport
	log := func(epoch types.LeaderEpoch, end types.Offset, earlier ...meta.EpochEnd) meta.LogReport {
		return meta.LogReport{LastEpoch: epoch, LogEnd: end, Earlier: earlier}
	}
	for name, tc := range map[string]struct {
		logs            logs
		leader, awaited types.BrokerID
	}{
		"longest log":                  {logs: logs{1: log(1, 5), 2: log(1, 9)}, leader: 2},
		"epoch before length":          {logs: logs{1: log(1, 9), 2: log(2, 5)}, leader: 2},
		"preferred among equals":       {logs: logs{1: log(1, 5), 2: log(1, 5), 3: log(1, 5)}, leader: 1},
		"in-sync replica is down":      {logs: logs{1: log(1, 5), 3: log(1, 5)}, awaited: 2},
		"in-sync log is unreadable":    {logs: logs{1: log(1, 5), 2: {Offline: true}}, awaited: 2},
		"other replica kept more":      {logs: logs{1: log(1, 5), 2: log(1, 4), 3: log(1, 7)}, leader: 3},
		"other kept a later epoch":     {logs: logs{1: log(1, 5), 2: log(1, 4), 3: log(2, 9, meta.EpochEnd{Epoch: 1, End: 5})}, leader: 3},
		"other has a conflicting tail": {logs: logs{1: log(1, 5), 2: log(1, 5), 3: log(2, 9, meta.EpochEnd{Epoch: 1, End: 4})}, leader: 1},
		"in-sync disks were replaced":  {logs: logs{1: log(-1, 0), 2: log(-1, 0), 3: log(1, 3)}, leader: 3},
	} {
		t.Run(name, func(t *testing.T) {
			c, leases, _, id, boss := fourth(t)
			c.end(leases, 3)
			c.settleAll(boss, control.Policy{})
			c.end(leases, 1)
			c.end(leases, 2)
			for broker, report := range tc.logs {
				me, lease := c.registerLeased(broker)
				report.Topic, report.Revision = id, mustEntry(c, id).ModRevision
				plan, err := control.Report(c.image, []meta.LogReport{report}, me, lease)
				if err != nil {
					t.Fatal(err)
				}
				c.commit(plan)
			}
			changes := c.settleAll(boss, control.Policy{Impatient: func(meta.PartitionID) bool { return true }})
			outages := control.Outages(c.image)
			if tc.awaited != 0 {
				if len(outages) != 1 || !slices.Equal(outages[0].WaitingFor, brokers{tc.awaited}) || !strings.Contains(outages[0].Reason, "tidemark cluster elect") {
					t.Fatalf("outages %+v", outages)
				}
				return
			}
			if len(changes) != 1 || changes[0].Kind != control.ElectedRecovered || len(outages) > 0 {
				t.Fatalf("changes %+v, outages %+v", changes, outages)
			}
			c.wantRecord(id, tc.leader, 1, brokers{tc.leader}, brokers{})
		})
	}
}
