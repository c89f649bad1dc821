package txnhistory

import (
	"slices"
	"sort"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// Round is one ListOffsets request to every leader: each high watermark held at some moment
// between the two times.
type Round struct {
	Sent, Received types.Millis
	Ends           map[types.TopicPartition]types.Offset
}

// Samples is a bounded history of the source's high watermarks. Unlike the times of fetches,
// it is on one clock for all partitions and stays precise while the mirror is throttled.
type Samples struct {
	Columns map[types.TopicPartition]*column
	List    []sample // oldest first
	// focus is when the stalest partition was last complete. A failover orders transactions around that time.
	focus types.Millis
}

// column is a partition's position in each row.
type column struct {
	Index       int
	Newest      types.Offset
	IgnoreUntil types.Millis
}

// sample is a few rounds in quick succession. They are only useful together: a producer that
// wrote no marker between them has a provable transaction boundary there.
type sample struct {
	Rows    []row
	Ongoing mirror.Ongoing
}

type row struct {
	Sent, Received types.Millis
	Ends           []types.Offset // by column; NoOffset if unknown
}

const (
	minSamples = 64
	maxSamples = 4096
	maxCells   = 1 << 20 // samples times partitions
	// ignoreAfterFall gives the mirror time to truncate its copy, or to fail the partition,
	// after an unclean election or a recreation. Until then offsets mean different records.
	ignoreAfterFall types.Millis = 30_000
)

// Add appends a sample of at least one round.
func (s *Samples) Add(ongoing mirror.Ongoing, rounds ...Round) {
	if s.Columns == nil || rounds[0].Sent < s.Newest() { // the clock was set back
		*s = Samples{Columns: map[types.TopicPartition]*column{}}
	}
	s.List = append(s.List, sample{Ongoing: ongoing})
	last := &s.List[len(s.List)-1]
	for _, r := range rounds {
		last.Rows = append(last.Rows, s.rowOf(r))
	}
	for len(s.List) > min(max(maxCells/(len(s.Columns)+len(ongoing.Producers)+1), minSamples), maxSamples) {
		s.thin()
	}
}

// Falls reports whether a round has a high watermark below the last one, so that adding it
// would discard that partition's history.
func (s *Samples) Falls(r Round) bool {
	for tp, end := range r.Ends {
		if c := s.Columns[tp]; c != nil && end < c.Newest {
			return true
		}
	}
	return false
}

// Newest is when the last sample ended, -1 if there is none.
func (s *Samples) Newest() types.Millis {
	if len(s.List) == 0 {
		return -1
	}
	rows := s.List[len(s.List)-1].Rows
	return rows[len(rows)-1].Received
}

func (s *Samples) rowOf(r Round) row {
	for tp := range r.Ends {
		if s.Columns[tp] == nil {
			s.Columns[tp] = &column{Index: len(s.Columns)}
		}
	}
	out := row{Sent: r.Sent, Received: r.Received, Ends: slices.Repeat([]types.Offset{types.NoOffset}, len(s.Columns))}
	for tp, end := range r.Ends {
		c := s.Columns[tp]
		if end < c.Newest {
			s.Forget(tp)
			c.IgnoreUntil = r.Received + ignoreAfterFall
		}
		if c.Newest = end; r.Sent >= c.IgnoreUntil {
			out.Ends[c.Index] = end
		}
	}
	return out
}

// Forget discards the observations of a partition whose log the source has rewritten.
func (s *Samples) Forget(tp types.TopicPartition) {
	s.eachRow(tp, func(_ *row, end *types.Offset) { *end = types.NoOffset })
}

// eachRow visits the known high watermarks of a partition, oldest first.
func (s *Samples) eachRow(tp types.TopicPartition, visit func(*row, *types.Offset)) {
	c := s.Columns[tp]
	if c == nil {
		return
	}
	for _, x := range s.List {
		for i := range x.Rows {
			if r := &x.Rows[i]; c.Index < len(r.Ends) && r.Ends[c.Index] >= 0 {
				visit(r, &r.Ends[c.Index])
			}
		}
	}
}

// thin removes the sample that leaves the smallest gap, sparing the newest quarter and the quarter around the
// focus. The rest stay evenly spread, because a lagging mirror needs the old ones most.
func (s *Samples) thin() {
	gap := func(i int) types.Millis { return s.List[i+1].Rows[0].Sent - s.List[i-1].Rows[0].Sent }
	focus := sort.Search(len(s.List), func(i int) bool { return s.List[i].Rows[0].Sent >= s.focus })
	best := 0
	for i := 1; i < len(s.List)*3/4; i++ {
		isNearFocus := s.focus > 0 && max(i-focus, focus-i) < len(s.List)/8
		if !isNearFocus && (best == 0 || gap(i) < gap(best)) {
			best = i
		}
	}
	s.List = slices.Delete(s.List, best, best+1)
}

// trim discards the samples before a time, except the last of them.
func (s *Samples) trim(before types.Millis) {
	n := sort.Search(len(s.List), func(i int) bool { return s.List[i].Rows[0].Sent >= before })
	s.List = slices.Delete(s.List, 0, max(n-1, 0))
}

func (s *Samples) ongoing() []mirror.Ongoing {
	out := make([]mirror.Ongoing, len(s.List))
	for i := range s.List {
		out[i] = s.List[i].Ongoing
	}
	return out
}

// watermarks are one partition's observations; times and ends never fall.
type watermarks []watermark

type watermark struct {
	sent, received types.Millis
	end            types.Offset
}

func (s *Samples) of(tp types.TopicPartition) watermarks {
	var w watermarks
	s.eachRow(tp, func(r *row, end *types.Offset) {
		if n := len(w); n > 0 && w[n-1].end == *end {
			w[n-1].sent = r.Sent
		} else {
			w = append(w, watermark{r.Sent, r.Received, *end})
		}
	})
	return w
}

func (w watermarks) firstAbove(o types.Offset) int {
	return sort.Search(len(w), func(i int) bool { return w[i].end > o })
}

// KnownBy implements mirror.Watermarks.
func (w watermarks) KnownBy(o types.Offset) types.Millis {
	if i := w.firstAbove(o); i < len(w) {
		return w[i].received
	}
	return mirror.Never
}

// AbsentAt implements mirror.Watermarks.
func (w watermarks) AbsentAt(o types.Offset) types.Millis {
	if i := w.firstAbove(o); i > 0 {
		return w[i-1].sent
	}
	return -1
}
