package verdict

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// IDAbout returns the id of a finding about some subjects. It changes with them, so that
// accepting the finding for one user or topic does not hide the next.
func IDAbout(finding string, subjects ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(slices.Sorted(slices.Values(subjects))), "\x00")))
	return fmt.Sprintf("%s-%x", finding, sum[:3])
}

// Accept passes the accepted items. A warning without an id of its own gets the name of its area. A failure
// without one cannot be accepted.
func Accept(items []Note, ids []string) {
	for i := range items {
		n := &items[i]
		if n.ID == "" && n.Level == Warn {
			n.ID = string(n.Area)
		}
		anyChecksum := n.ID[:strings.LastIndex(n.ID, "-")+1] + "*"
		listed := slices.Contains(ids, n.ID) || anyChecksum != "*" && slices.Contains(ids, anyChecksum)
		if n.ID != "" && n.Level != Pass && listed {
			n.Level, n.Accepted, n.Fix = Pass, true, ""
		}
	}
}
