package guest

import (
	"testing"
	"time"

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

func TestAGuestLeavesWhileItGetsNoOrders(t *testing.T) {
	table := newTable()
	table.setBrokerEpoch(7)
	for range 2 {
		report, _ := table.report()
		table.takeOrders(report, takeover.Orders{Version: "1", Return: "a"})
		table.expireOrders(table.orderedAt.Add(ordersLife))
		if !table.isWanted() {
			t.Fatal("the guest leaves although it has orders")
		}
		table.expireOrders(table.orderedAt.Add(ordersLife + time.Second))
		if table.isWanted() {
			t.Fatal("the guest stays, and would block an abort")
		}
	}
}
