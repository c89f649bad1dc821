// Package cutovercopy keeps the logs that a return or a restore has written to Kafka, and their groups' positions, until
// the mirror has copied them back. A failover before that takes them back in place of the mirror's incomplete topics.
//
// After a return with a guest, Kafka has the same batches, so a copy at once becomes the mirror of a topic with another id.
//
// A copy consists of hard links on the replicas' nodes, and of a meta.CutoverCopy in the mirror's record. A node deletes
// the files that no record names.
package cutovercopy

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/setaside"
)

// Deps is all that the service may use.
type Deps struct {
	Env   *host.Env
	Peers *peer.Router
	Forks Forks
	// Mirror returns nil for a mirror that does not run on this node.
	Mirror func(name string) *Mirror
	// Point returns the consistent point of some topics. Its error is a *mirror.Refusal if they have none.
	Point func(ctx context.Context, mirror string, topics []string) (map[types.TopicPartition]types.Offset, error)
}

// Forks makes topics appear whose replicas have records already.
type Forks interface {
	Create(ctx context.Context, r meta.DrillRecord, link func(begun meta.Revision) ([]control.ForkedTopic, error)) error
}

// Mirror is what the service needs of a running mirror.
type Mirror struct {
	Link *host.Link
	// SyncGroups has all coordinators copy the source's offsets once.
	SyncGroups     func(ctx context.Context) error
	SuspendFetches func(time.Duration)
	// LatestOffsets returns the groups' offsets that this node has last read at the source.
	LatestOffsets func() []setback.Latest
	// IsInput reports whether a group commits its offsets on a topic in transactions.
	IsInput func(topic string) bool
	// MayBeTransactional is false if the source's coordinators have shown that no transaction wrote to the partitions.
	MayBeTransactional func([]types.TopicPartition) bool
}

// Service is a node's part in the cutover copies.
type Service struct {
	Deps
	// store is nil on a node without a history, whose directory it shares.
	store *setaside.Store
}

var errNoStore = errors.New("this node cannot use its history directory; see its log")

// New returns the service and registers its operations.
func New(d Deps) *Service {
	s := &Service{Deps: d}
	if d.Env.Past != nil {
		s.store = setaside.NewForCutovers(d.Env.Past.Disks())
	}
	opSave.Handle(d.Peers, s.saveHere)
	opSurvey.Handle(d.Peers, s.surveyHere)
	opGroups.Handle(d.Peers, s.groupsHere)
	opList.Handle(d.Peers, s.listHere)
	opSaveNewer.Handle(d.Peers, s.saveNewerHere)
	opFork.Handle(d.Peers, s.forkHere)
	opCommit.Handle(d.Peers, s.commitHere)
	return s
}

func keyOf(c *meta.CutoverCopy) setaside.Key { return setaside.Key{ID: c.Plan.ID, DeletedAt: c.At} }

// copiesOf returns the copies in a mirror's record that fit.
func copiesOf(image *meta.Image, mirror string, fits func(*meta.CutoverCopy) bool) (copies []*meta.CutoverCopy) {
	e, exists := image.Mirror(mirror)
	for i := 0; exists && i < len(e.Record.CutoverCopies); i++ {
		if c := &e.Record.CutoverCopies[i]; fits(c) {
			copies = append(copies, c)
		}
	}
	return copies
}

func namesOf(copies []*meta.CutoverCopy) (names []string) {
	for _, c := range copies {
		names = append(names, c.Plan.Name)
	}
	return names
}

// change applies f to those of some copies that the record still has. f deletes a copy by returning false.
func change(rec *meta.MirrorRecord, copies []*meta.CutoverCopy, f func(*meta.CutoverCopy) bool) {
	isSelected := map[setaside.Key]bool{}
	for _, c := range copies {
		isSelected[keyOf(c)] = true
	}
	var next []meta.CutoverCopy
	for _, c := range rec.CutoverCopies {
		if !isSelected[keyOf(&c)] || f(&c) {
			next = append(next, c)
		}
	}
	rec.CutoverCopies = next
}

// update stores a change of some copies.
func update(ctx context.Context, env *host.Env, mirror string, copies []*meta.CutoverCopy, f func(*meta.CutoverCopy) bool) error {
	if len(copies) == 0 {
		return nil
	}
	return env.Update(ctx, mirror, func(rec *meta.MirrorRecord) error {
		change(rec, copies, f)
		return nil
	})
}

func where(copies []*meta.CutoverCopy, fits func(*meta.CutoverCopy) bool) []*meta.CutoverCopy {
	return slices.DeleteFunc(slices.Clone(copies), func(c *meta.CutoverCopy) bool { return !fits(c) })
}

const (
	imagePoll = 10 * time.Millisecond
	// atOnce bounds the replicas or groups that a node works on concurrently.
	atOnce = 32
	// longTimeout is for the requests that touch every replica's files.
	longTimeout = 5 * time.Minute
)

// request names some copies, as the sender's metadata has them at a revision.
type request struct {
	Revision meta.Revision `json:"revision"`
	Topics   []string      `json:"topics"`
}

func requestFor(env *host.Env, copies []*meta.CutoverCopy) request {
	return request{Revision: env.Node.Image().Revision(), Topics: namesOf(copies)}
}

// resolve returns the copies of a request, once this node's metadata is as new as the sender's.
func (s *Service) resolve(ctx context.Context, mirror string, r request) (*meta.Image, []*meta.CutoverCopy, error) {
	for s.Env.Node.Image().Revision() < r.Revision {
		if !host.Sleep(ctx, imagePoll) {
			return nil, nil, ctx.Err()
		}
	}
	image := s.Env.Node.Image()
	return image, copiesOf(image, mirror, func(c *meta.CutoverCopy) bool {
		_, isNamed := slices.BinarySearch(r.Topics, c.Plan.Name)
		return isNamed
	}), nil
}
