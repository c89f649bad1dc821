package adoption

import (
	"fmt"
	"regexp"
)

// Most producers repeat a transaction that was aborted. A two-phase producer cannot: it has stored
// the transaction's id with its own state, and only the commit is left to do. A promotion keeps
// such a transaction open (R37).

// Reason says why a promotion keeps or aborts an open transaction.
type Reason string

// The reasons. The first two keep the transaction.
const (
	Flink Reason = "FLINK"
	Named Reason = "NAMED"

	Repeatable     Reason = "REPEATABLE"
	CommitsOffsets Reason = "COMMITS_OFFSETS"
	Excluded       Reason = "EXCLUDED"
	EndedAtSource  Reason = "ENDED_AT_SOURCE"
	UnknownID      Reason = "UNKNOWN_ID"
	// NotStored: the promotion's record cannot list it, because of KeptMax.
	NotStored Reason = "NOT_STORED"
)

// KeptMax bounds the kept transactions of one partition.
const KeptMax = 2048

// Keeps reports whether the transaction stays open.
func (r Reason) Keeps() bool { return r == Flink || r == Named }

// Names are the operator's RE2 expressions for transactional ids. An empty one matches none.
type Names struct {
	Keep  string `json:"keep,omitempty"`
	Abort string `json:"abort,omitempty"`
}

// Policy recognizes two-phase producers. The zero value recognizes Flink's only.
type Policy struct{ keep, abort *regexp.Regexp }

// flinkID matches the ids of Flink's Kafka sink: a prefix, the subtask, and a checkpoint or pool index.
var flinkID = regexp.MustCompile(`(?s)^.+-(0|[1-9][0-9]{0,4})-(0|[1-9][0-9]*)$`)

// Compile returns the policy, whose expressions match whole ids.
func (n Names) Compile() (p Policy, err error) {
	p.keep, err = compileWhole(n.Keep)
	if err == nil {
		p.abort, err = compileWhole(n.Abort)
	}
	return p, err
}

func compileWhole(expr string) (*regexp.Regexp, error) {
	if expr == "" {
		return nil, nil
	}
	if _, err := regexp.Compile(expr); err != nil {
		return nil, fmt.Errorf("%q is not an RE2 expression: %w", expr, err)
	}
	return regexp.Compile("^(?:" + expr + ")$")
}

// ByName is what a transactional id alone implies.
func (p Policy) ByName(id string) Reason {
	switch {
	case p.abort != nil && p.abort.MatchString(id):
		return Excluded
	case p.keep != nil && p.keep.MatchString(id):
		return Named
	case flinkID.MatchString(id):
		return Flink
	}
	return Repeatable
}

// ByUse also considers whether the producer has run several transactions since it was initialized.
// Flink initializes its producer for each one.
func (p Policy) ByUse(id string, reused bool) Reason {
	reason := p.ByName(id)
	if reason == Flink && reused {
		return Repeatable
	}
	return reason
}

// MayLoseOutput reports whether a transaction is aborted although its producer may be unable to repeat it.
// That includes an id like Flink's that seems to be reused, because the evidence for that can be wrong.
func (p Policy) MayLoseOutput(id string, r Reason) bool {
	return r == EndedAtSource || r == UnknownID || r == NotStored || r == Repeatable && p.ByName(id).Keeps()
}

// Treat decides about a producer's open transaction. in is nil if the source's state does not have the producer.
func (p Policy) Treat(x Producer, in *Instance) Reason {
	if in == nil {
		return UnknownID
	}
	switch reason := p.ByUse(x.TransactionalID, in.Reused); {
	case in.CommitsOffsets:
		return CommitsOffsets
	case !reason.Keeps():
		return reason
	case in.Epoch == x.Epoch && in.Aborted, in.Epoch > x.Epoch && in.committed(x) == nil:
		return EndedAtSource
	default:
		return reason
	}
}
