//go:build kafka

package clients

import (
	"errors"
	"slices"
	"testing"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// busyCoordinatorLoss kills the node that coordinates the Streams application between a switchover and its return.
func busyCoordinatorLoss(t *testing.T, streamsKind string) {
	r, b := startBusyRun(t, 0, streamsKind)
	switchover := r.moveBusy(b, 1, r.standby.Endpoints, "switchover")

	coordinator := kclient.Admin(t, r.standby.Direct()).FindGroupCoordinators(t.Context(), b.streams.id)[b.streams.id]
	must.NoError(t, coordinator.Err)
	node := r.standby.Nodes[coordinator.NodeID-1]
	node.Kill()
	must.NoError(t, retry(t.Context(), func() error {
		adm := kclient.Admin(t, r.standby.Direct())
		defer adm.Close()
		brokers, err := adm.ListBrokers(t.Context())
		if slices.Contains(brokers.NodeIDs(), coordinator.NodeID) {
			return errors.New("the node is still registered")
		}
		return err
	}))
	if !b.awaitWork(r.standby.Endpoints) {
		return
	}
	node.StartReady()
	must.NoError(t, retry(t.Context(), func() error { return node.Probe("/stopz") }))
	r.note("the coordinator's node is back")

	returned := r.moveBusy(b, 1, r.kafka.Endpoints, "return", "--wait", "2m")
	log := b.judge(r.kafka.Endpoints)
	t.Logf("%d orders\n%s", len(log[feedTopic]), pauseTable(b.progressOf(log), []period{switchover}, []period{returned}))
}
