package browse

import (
	"slices"

	"tidemark/internal/mirror/status"
)

// worstShown is how many partitions a Summary lists.
const worstShown = 8

// Summary is a mirror's status in a size that does not depend on its partitions.
type Summary struct {
	// Status lists only the partitions that most need attention, worst first.
	Status     status.Status `json:"status"`
	Partitions int           `json:"partitions"`
	Promoted   int           `json:"promoted"`
	Writable   int           `json:"writable"`
	Troubled   int           `json:"troubled"`
}

// Summarize counts the partitions of st.
func Summarize(st status.Status) Summary {
	s := Summary{Status: st, Partitions: len(st.Partitions)}
	order := make([]*status.PartitionStatus, len(st.Partitions))
	for i := range st.Partitions {
		p := &st.Partitions[i]
		order[i] = p
		s.Troubled += trouble(p)
		if p.Promotion != nil {
			s.Promoted++
			if p.NotWritable == "" {
				s.Writable++
			}
		}
	}
	slices.SortStableFunc(order, status.WorstFirst)
	s.Status.Partitions = []status.PartitionStatus{}
	for _, p := range order[:min(len(order), worstShown)] {
		s.Status.Partitions = append(s.Status.Partitions, *p)
	}
	return s
}

func trouble(p *status.PartitionStatus) int {
	if p.Reason != "" && !p.Kept || p.NotWritable != "" {
		return 1
	}
	return 0
}
