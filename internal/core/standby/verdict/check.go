package verdict

import (
	"slices"
	"tidemark/internal/core/phrase"
)

// Check says whether applications would work on the standby if the source died now.
type Check struct {
	Mirror string `json:"mirror"`
	// Ready is true if no item fails.
	Ready   bool    `json:"ready"`
	Verdict Verdict `json:"verdict"`
	// FailedOver is set if the failover has already happened.
	FailedOver bool `json:"failedOver,omitempty"`
	// Items has at least one note for each area, the worst first.
	Items []Note `json:"items"`
}

var areas = []Area{Data, Topics, Settings, Groups, ExactlyOnce, Producers, Permissions, Users, Listeners, ACLs, Replication, Disk, Features}

// optionalAreas appear only if there is a note about them.
var optionalAreas = []Area{Certificates, Quorum, WayBack, Routing, History, Archive}

// Severity orders the levels: 0 for pass, 1 for warn, 2 for fail.
func (l Level) Severity() int { return slices.Index([]Level{Pass, Warn, Fail}, l) }

// newCheck groups notes, which are sorted worst first. An area passes only by a note that says so.
func newCheck(e Evidence, v Verdict, notes []Note) Check {
	c := Check{Mirror: e.Mirror, Verdict: v, FailedOver: e.FailedOver}
	for _, area := range slices.Concat(areas, optionalAreas) {
		of := slices.DeleteFunc(slices.Clone(notes), func(n Note) bool { return n.Area != area })
		switch {
		case len(of) == 0 && slices.Contains(optionalAreas, area):
		case len(of) == 0 && e.FailedOver && (area == ExactlyOnce || area == Producers):
			of = []Note{{Area: area, Level: Pass, Detail: "not checked after a failover"}}
		case len(of) == 0:
			of = []Note{{Area: area, Level: Warn, Detail: "not checked: its sync is disabled or has not succeeded",
				Fix: "tidemark mirror describe " + e.Mirror}}
		case of[0].Level == Pass:
			for _, n := range of[1:min(len(of), phrase.NamesShown)] {
				of[0].Detail += "; " + n.Detail
			}
			of[0].Fix, of = "", of[:1]
		default:
			of = slices.DeleteFunc(of, func(n Note) bool { return n.Level == Pass })
		}
		c.Items = append(c.Items, of...)
	}
	Accept(c.Items, e.Accepted)
	c.Ready = len(c.Failures()) == 0
	return c
}

// Failures returns the items that fail.
func (c Check) Failures() []Note {
	return slices.DeleteFunc(slices.Clone(c.Items), func(n Note) bool { return n.Level != Fail })
}
