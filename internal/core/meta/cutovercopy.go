package meta

import (
	"slices"
	"strings"

	"tidemark/internal/core/types"
)

// CutoverState is how far a CutoverCopy has come.
type CutoverState string

// The states of a CutoverCopy. A copy whose replacement exists is deleted instead of getting another one.
const (
	CutoverSaving     CutoverState = "saving"     // the nodes link the logs, which are still in place
	CutoverHeld       CutoverState = "held"       // the mirror has not copied all of it from Kafka
	CutoverCopied     CutoverState = "copied"     // the mirror has, and the copy waits for those of other topics
	CutoverTakingBack CutoverState = "takingBack" // a failover replaces the mirror's topic with it
	CutoverTakenBack  CutoverState = "takenBack"  // only its plan is left, for the next return
)

// CutoverCopy is a topic as this cluster had it when a return or a restore gave it to Kafka. The nodes keep its logs and
// its groups' positions until the mirror has copied them back.
type CutoverCopy struct {
	// Plan is that of the operation, without the settings.
	Plan      ReturnTopic  `json:"plan,omitzero"`
	Operation string       `json:"operation,omitempty"`
	State     CutoverState `json:"state,omitempty"`
	// At and the plan's topic id name the nodes' files.
	At types.Millis `json:"at,omitempty"`
	// Ends are those of the logs. The plan has the offsets at which they end at Kafka.
	Ends          []types.Offset `json:"ends,omitempty"`
	Transactional bool           `json:"transactional,omitempty"`
	// NewestReturn is the id of the mirror's return when the copy was taken back.
	NewestReturn string `json:"newestReturn,omitempty"`
}

// IsHeld reports whether a failover can take the copy back, and none has begun to. c may be nil.
func (c *CutoverCopy) IsHeld() bool {
	return c != nil && (c.State == CutoverHeld || c.State == CutoverCopied)
}

// CutoverCopy returns the copy of a topic, or nil.
func (r *MirrorRecord) CutoverCopy(topic string) *CutoverCopy {
	i, found := slices.BinarySearchFunc(r.CutoverCopies, topic, func(c CutoverCopy, name string) int {
		return strings.Compare(c.Plan.Name, name)
	})
	if !found {
		return nil
	}
	return &r.CutoverCopies[i]
}

// IsTakingBack reports whether a failover is replacing a topic, which the mirror must then not create.
func (r *MirrorRecord) IsTakingBack(topic string) bool {
	c := r.CutoverCopy(topic)
	return c != nil && c.State == CutoverTakingBack
}
