package judge

import (
	"fmt"
	"time"
)

// CheckRecoveryPoint verifies the claim that a log which ends at an offset has every record acknowledged before a time.
func (p *Partition) CheckRecoveryPoint(end int64, point time.Time) error {
	for _, e := range p.entries {
		if !e.isBelow(end) && e.acknowledged.Before(point) {
			return fmt.Errorf("offset %d is lost, but was acknowledged %v before the reported recovery point",
				e.Offset, point.Sub(e.acknowledged))
		}
	}
	return nil
}
