// Package reserved rejects the changes that belong at a mirror's source while that is the primary. The source would
// never get a topic, an ACL, a quota or a setting that a client made here, nor the records of such a topic.
package reserved

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// lookupTimeout is well below the 30 seconds for which admin clients wait.
const lookupTimeout = 10 * time.Second

// Topics decides which topics may be created here.
type Topics struct {
	Image func() *meta.Image
	// WasListed reports whether a mirror's source had a topic when this node last listed its topics.
	WasListed func(mirror, topic string) bool
	// Lookup asks a mirror's source for one topic, without creating it.
	Lookup func(ctx context.Context, mirror, topic string) (*source.Metadata, error)
}

// CheckCreation returns the Kafka error with which a client's creation of a topic is rejected, or nil. Applications
// that declare their topics accept that one exists, so the error says so if the source has it.
func (t Topics) CheckCreation(ctx context.Context, topic string, isAutomatic bool) error {
	image := t.Image()
	mirrors := reservedBy(image, topic)
	for _, rec := range mirrors {
		if _, exists := image.NameEntry(topic); exists {
			return wire.Errorf(wire.ErrTopicAlreadyExists, "Topic %s already exists.", topic)
		}
		if isAutomatic {
			return wire.Errorf(wire.ErrPolicyViolation,
				"Topic %s is not created automatically, because the source of mirror %s is its primary.", topic, rec.Name)
		}
		exists, err := t.existsAtSource(ctx, rec, topic)
		if err == nil && exists {
			return wire.Errorf(wire.ErrTopicAlreadyExists,
				"Topic %s already exists at the source of mirror %s, which has not copied it yet.", topic, rec.Name)
		}
	}
	if len(mirrors) == 0 {
		return nil
	}
	return belongsAtSource(mirrors[0], "Topic "+topic+" is not created", "Create it",
		"For a topic of this cluster's own, first exclude its name with `tidemark mirror alter "+mirrors[0].Name+" --exclude`.")
}

// IsKnownAtSource reports whether a topic is reserved, and is known to exist at the source. It sends no request,
// so it suits the operations that must work while the source is down.
func (t Topics) IsKnownAtSource(topic string) bool {
	return slices.ContainsFunc(reservedBy(t.Image(), topic), func(rec *meta.MirrorRecord) bool { return t.isKnown(rec, topic) })
}

func (t Topics) isKnown(rec *meta.MirrorRecord, topic string) bool {
	isBeingWritten := rec.Writing().Active() && rec.Writing().Topic(topic) != nil
	return isBeingWritten || t.WasListed(rec.Name, topic)
}

func (t Topics) existsAtSource(ctx context.Context, rec *meta.MirrorRecord, topic string) (bool, error) {
	if t.isKnown(rec, topic) {
		return true, nil
	}
	ctx, cancel := clock.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	md, err := t.Lookup(ctx, rec.Name, topic)
	if err != nil {
		return false, err
	}
	for _, at := range md.Topics {
		switch at.Code {
		case source.CodeUnknownTopicOrPartition:
		case 0:
			return true, nil
		default:
			return false, fmt.Errorf("it responds with %s", at.Code)
		}
	}
	return false, nil
}

// reservedBy returns the mirrors that would copy a topic from their primary.
func reservedBy(image *meta.Image, topic string) (mirrors []*meta.MirrorRecord) {
	if isUnderDrillPrefix(image, topic) {
		return nil
	}
	for e := range image.Mirrors() {
		if isPrimaryHere(e.Record) {
			continue
		}
		filter, err := mirrorconfig.NewFilter(e.Record)
		if err == nil && filter.Topic(topic) {
			mirrors = append(mirrors, e.Record)
		}
	}
	return mirrors
}

// isPrimaryHere holds from a mirror's failover until the fence of its return. It also does before the mirror's first start,
// because a primary has such a mirror ready for a switchover or a failback.
func isPrimaryHere(rec *meta.MirrorRecord) bool {
	ret := rec.Return
	isFenced := ret.Active() && (ret.Phase == meta.ReturnDraining || ret.Committed())
	return rec.Want == meta.WantCreated || rec.Want == meta.WantStopped && !isFenced
}

// isUnderDrillPrefix reports whether a name belongs to a drill here, whose applications create topics of their own.
func isUnderDrillPrefix(image *meta.Image, topic string) bool {
	if !core.IsForkName(topic) {
		return false
	}
	drill, _, _ := strings.Cut(strings.TrimPrefix(topic, core.DrillPrefix), ".")
	_, exists := image.Drill(drill)
	return exists
}
