package judge

import (
	"fmt"
	"maps"
	"slices"
)

// CheckExactlyOnce checks that the logs have each of the acknowledged values once, and no other.
func CheckExactlyOnce(acknowledged []string, logs []Log) error {
	surplus := map[string]int{}
	for _, value := range acknowledged {
		surplus[value]--
	}
	for _, log := range logs {
		for _, r := range log.Records {
			surplus[string(r.Value)]++
		}
	}
	var missing, extra []string
	for _, value := range slices.Sorted(maps.Keys(surplus)) {
		if surplus[value] < 0 {
			missing = append(missing, value)
		} else if surplus[value] > 0 {
			extra = append(extra, value)
		}
	}
	if len(missing)+len(extra) > 0 {
		return fmt.Errorf("of %d records, %d are missing %q and %d are doubled or unknown %q", len(acknowledged), len(missing), missing, len(extra), extra)
	}
	return nil
}
