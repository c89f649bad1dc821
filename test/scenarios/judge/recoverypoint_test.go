package judge

import (
	"testing"
	"time"
)

func TestTheRecoveryPointPrecedesEveryLostRecord(t *testing.T) {
	p, before := NewTopic(1, nil).Partitions[0], time.Now()
	write(p, 0, "a=1", "a=2")
	after := time.Now().Add(time.Second)
	expect(t, p.CheckRecoveryPoint(1, before), "")
	expect(t, p.CheckRecoveryPoint(2, after), "")
	expect(t, p.CheckRecoveryPoint(1, after), "offset 1 is lost")
}
