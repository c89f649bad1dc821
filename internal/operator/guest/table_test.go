package guest

import (
	"testing"

	"tidemark/internal/core/standby/takeover"
)

func TestAGuestThatCouldNotRegisterNeedsNewOrders(t *testing.T) {
	table := newTable()
	for range 2 {
		report, _ := table.report()
		table.takeOrders(report, takeover.Orders{Version: "1", Return: "a"})
		if !table.isWanted() {
			t.Fatal("the guest does not register on its orders")
		}
		table.setBrokerEpoch(0)
		if table.isWanted() {
			t.Fatal("the guest registers on orders that may be those of an aborted return")
		}
	}
}
