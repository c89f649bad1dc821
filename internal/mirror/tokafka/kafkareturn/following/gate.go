package following

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/wire"
)

const (
	// gatePoll is how often a waiting change checks whether the cutover has ended.
	gatePoll = 50 * time.Millisecond
	// MoveMs is the time that an operator has to move the clients' addresses.
	MoveMs = types.Millis(10 * 60_000)
)

// Subject says what a client changes. With neither a topic nor a group, the change concerns the whole cluster.
type Subject struct {
	Topic, Group string
	// IsLocal is set if the change means nothing to Kafka, and IsAutomatic if its request must not wait.
	IsLocal, IsAutomatic bool
	// IsOfStandby is set for a change that is part of running a standby, and so is local once Kafka is open.
	IsOfStandby bool
}

// Gate makes sure that Kafka gets every change that this cluster acknowledges before its clients have left.
type Gate struct {
	Image func() *meta.Image
	Now   func() types.Millis
}

// state is what becomes of a change.
type state int

const (
	open state = iota
	// held changes wait, and the return will compare its plan once more.
	held
	// paused changes wait too, but that comparison may be over.
	paused
	// moved changes belong at Kafka.
	moved
)

// Pass makes a change, unless a return has made Kafka the primary. It waits while a cutover decides that.
func (g Gate) Pass(ctx context.Context, s Subject, change func() error) error {
	for {
		now, mirror := g.stateOf(s)
		if now == open {
			break
		}
		if s.IsAutomatic {
			return wire.Errorf(wire.ErrPolicyViolation, "Topic %s is not created, because mirror %s returns to Kafka.", s.Topic, mirror)
		}
		if now == moved {
			return wire.Errorf(wire.ErrNotController, "Mirror %s has just returned to Kafka, so make this change there. "+
				"The standby takes changes of its own from %d minutes after the cutover on.", mirror, MoveMs/60_000)
		}
		s.IsOfStandby = false // its client has taken this cluster for the primary
		if clock.Sleep(ctx, gatePoll) != nil {
			return wire.Errorf(wire.ErrRequestTimedOut, "This change waits for the cutover of mirror %s to Kafka.", mirror)
		}
	}
	if err := change(); err != nil {
		return err
	}
	if now, mirror := g.stateOf(s); now >= paused { // the image includes the change, which may have followed the comparison
		return wire.Errorf(wire.ErrRequestTimedOut, "The cutover of mirror %s to Kafka began during this change, "+
			"which may not reach Kafka. Repeat it.", mirror)
	}
	return nil
}

// stateOf returns the strictest state of all mirrors.
func (g Gate) stateOf(s Subject) (strictest state, mirror string) {
	if s.IsLocal {
		return open, ""
	}
	image, now := g.Image(), g.Now()
	for e := range image.Mirrors() {
		at, ret := stateOfReturn(e.Record, now), e.Record.Return
		if ret.Active() && ret.Following != nil && ret.Topic(s.Topic) != nil && firstOf(image, s.Topic).Fence != nil {
			at = max(at, held) // an abort or a failed cutover is about to lift the fence
		}
		if at > strictest && concerns(image, e.Record, s) {
			strictest, mirror = at, e.ID
		}
	}
	return strictest, mirror
}

func stateOfReturn(rec *meta.MirrorRecord, now types.Millis) state {
	ret := rec.Return
	switch {
	case ret == nil || ret.Following == nil:
		return open
	case ret.Phase == meta.ReturnRestoring && ret.Halted == "" && now < ret.FencedAt+2*ret.TimeoutMs:
		return paused // the addresses move at the end of this phase, so a client's retry then finds Kafka
	case ret.Committed() && (ret.Active() || now < ret.OpenedAt+MoveMs && rec.Want == meta.WantRunning):
		return moved
	case ret.Halted != "":
		return open
	case ret.Phase == meta.ReturnDraining:
		return paused
	case Holds(ret, now):
		return held
	}
	return open
}

// Holds reports whether a return that has yet to set its fence makes changes wait.
func Holds(ret *meta.Return, now types.Millis) bool {
	return ret.Phase == meta.ReturnVerifying && (ret.HandoverAt > 0 || now < ret.Following.HeldUntil)
}

// concerns reports whether a change depends on a return. If that leaves topics here, the next one carries those changes
// that belong to no topic.
func concerns(image *meta.Image, rec *meta.MirrorRecord, s Subject) bool {
	ret := rec.Return
	filter, err := mirrorconfig.NewFilter(rec)
	switch {
	case err != nil, s.IsOfStandby && ret.OpenedAt > 0:
		return false
	case !ret.Committed(): // the deletion of any topic or group changes the stay that the cutover compares
		return true
	case s.Topic != "" && ret.OpenedAt > 0 && firstOf(image, s.Topic).Writable: // it has been left here, or failed over again
		return false
	case s.Topic != "":
		return ret.Topic(s.Topic) != nil || filter.Topic(s.Topic) && Selects(ret, s.Topic)
	case s.Group != "" && !filter.Group(s.Group):
		return false
	}
	return ret.OpenedAt == 0 || !image.IsBetweenReturns(rec)
}

// firstOf returns a topic's first partition, or the zero value.
func firstOf(image *meta.Image, topic string) meta.PartitionRecord {
	if t, exists := image.TopicByName(topic); exists {
		if first, _ := image.Partition(t.ID, 0); first != nil {
			return *first
		}
	}
	return meta.PartitionRecord{}
}
