// Package ledger records in the metadata which vault entries have records that applications are missing.
//
// Each node enters the entries of its own vault, so an entry stays known when its holders are down or have lost their
// disks. Only evidence or the operator closes one: a replay, or a purge of every copy.
// See docs/internals/ledger.md.
package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/peer"
)

// Node is the broker whose vault a Ledger enters.
type Node interface {
	NodeID() types.BrokerID
	Image() *meta.Image
	Limits() control.Limits
	Commit(ctx context.Context, plan meta.Plan) (meta.Revision, error)
}

// Contents are those of a node's vault.
type Contents struct {
	Copies []fate.Copy
	// Damaged has the ids of the entries that cannot be read.
	Damaged []string
	// Tallies are by entry.
	Tallies map[string]Tally
}

// Tally is what a holder adds to the review about one of its entries. It is not stored.
type Tally struct {
	// Mirror is the one whose newest return has the entry in its incident. It is empty for any other open entry.
	Mirror string
	// Records leaves out markers and aborted records. Written is how many of them a replay has written or found.
	Records, Written int64
	// Overtaken is how many others that replay has left out, because their keys have newer records.
	// Unchecked is as in vault.Replay.
	Overtaken, Unchecked int64 `json:",omitempty"`
	// Purge says when the end of the review may remove the entry, which is of Partition.
	Purge     fate.Removal         `json:",omitempty"`
	Partition types.TopicPartition `json:",omitzero"`
}

// with combines two holders' tallies. It has the counts of the later replay, and keeps the entry as long as either would.
func (t Tally) with(other Tally) Tally {
	mirror, purge := cmp.Or(t.Mirror, other.Mirror), min(t.Purge, other.Purge)
	if other.Written > t.Written || other.Written == t.Written && other.Overtaken > t.Overtaken {
		t = other
	}
	t.Mirror, t.Purge = mirror, purge
	return t
}

// Ledger is one node's access to the ledger.
type Ledger struct {
	node   Node
	peers  *peer.Router
	survey func(*meta.Image) (Contents, error)

	wake chan struct{}
	// changes counts the calls of Changed.
	changes atomic.Int64
	// turn is held during an update, and guards last.
	turn chan struct{}
	last update
}

// update is the result of comparing the vault with an image.
type update struct {
	image   *meta.Image
	changes int64
	report  report
}

// report is a node's response once it has entered its vault.
type report struct {
	// Revision is one at which the ledger agrees with that vault.
	Revision meta.Revision
	Damaged  []string         `json:",omitempty"`
	Tallies  map[string]Tally `json:",omitempty"`
}

var opUpdate = peer.Operation[peer.None, report]{Name: "ledger-update", Timeout: peer.StatusTimeout, Field: peer.FieldReturn}

// New registers the ledger's operation. survey describes this node's vault.
func New(node Node, peers *peer.Router, survey func(*meta.Image) (Contents, error)) *Ledger {
	l := &Ledger{node: node, peers: peers, survey: survey, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	opUpdate.Handle(peers, func(ctx context.Context, _ peer.Header, _ peer.None) (report, error) { return l.update(ctx) })
	return l
}

// Changed must be called after each change of the vault. It does not block.
func (l *Ledger) Changed() {
	l.changes.Add(1)
	l.Wake()
}

// Wake makes Run compare the vault with the newest image. It does not block.
func (l *Ledger) Wake() {
	clock.Signal(l.wake)
}

const (
	// updatePause lets one update cover a burst of changes.
	updatePause = time.Second
	// updateInterval is how soon a node notices what others have entered, or tries again.
	updateInterval = 30 * time.Second
	// updateRounds bounds how often an update starts over because other nodes have changed the same entries.
	updateRounds = 20
	// imagePoll is how often View checks whether this node has seen the others' changes.
	imagePoll = 2 * time.Millisecond
)

// Run keeps the ledger in line with this node's vault until the context ends.
func (l *Ledger) Run(ctx context.Context, logger *slog.Logger) {
	for ctx.Err() == nil {
		if _, err := l.update(ctx); err != nil && ctx.Err() == nil {
			logger.Warn("cannot record the vault's entries in the metadata yet", "err", err)
		}
		_ = clock.Sleep(ctx, updatePause) // the loop checks the context
		_, _ = clock.Wait(ctx, updateInterval, l.wake)
	}
}

// inTurn runs f while no update does.
func (l *Ledger) inTurn(ctx context.Context, f func() error) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Ledger) update(ctx context.Context) (r report, err error) {
	err = l.inTurn(ctx, func() error {
		for range updateRounds {
			isCurrent, err := l.compare(ctx)
			if err != nil || isCurrent {
				r = l.last.report
				return err
			}
		}
		return errors.New("other nodes keep changing the same entries of the ledger")
	})
	return r, err
}

// compare commits what the ledger lacks, and reports whether that was nothing.
func (l *Ledger) compare(ctx context.Context) (isCurrent bool, err error) {
	now := update{image: l.node.Image(), changes: l.changes.Load()}
	if l.last.image != nil && l.last.image.SameLedger(now.image) && l.last.changes == now.changes {
		return true, nil
	}
	contents, err := l.survey(now.image)
	if err != nil {
		return false, err
	}
	now.report = report{Revision: now.image.Revision(), Damaged: contents.Damaged, Tallies: contents.Tallies}
	wanted := fate.Enter(now.image, l.node.NodeID(), contents.Copies)
	if len(wanted) == 0 {
		l.last = now
		return true, nil
	}
	for _, plan := range control.Split(plansFor(now.image, wanted), l.node.Limits()) {
		if _, err := l.node.Commit(ctx, plan); err != nil && !errors.Is(err, metastore.ErrRefused) {
			return false, err
		}
	}
	return false, nil
}

// View is the ledger after all running nodes have entered their vaults.
type View struct {
	// Entries are sorted by id. Their holders are nodes of the cluster.
	Entries []fate.Record
	// Damaged has the ids of the vault entries that a node cannot read.
	Damaged []string
	// Tallies are those of the running nodes, by entry.
	Tallies map[string]Tally
}

// View returns a mirror's entries. After an error it may lack some, or their newest state.
func (l *Ledger) View(ctx context.Context, mirror string) (view View, err error) {
	reports, err := opUpdate.Everywhere(ctx, l.peers, mirror, peer.None{})
	var revision meta.Revision
	view.Tallies = map[string]Tally{}
	for _, r := range reports {
		revision = max(revision, r.Revision)
		view.Damaged = append(view.Damaged, r.Damaged...)
		for id, t := range r.Tallies {
			if t.Mirror != mirror && t.Mirror != "" {
				continue
			}
			if other, found := view.Tallies[id]; found {
				t = t.with(other)
			}
			view.Tallies[id] = t
		}
	}
	err = errors.Join(err, l.awaitRevision(ctx, revision))
	view.Entries = entriesOf(l.node.Image(), mirror)
	return view, err
}

// Enter enters this node's vault now, unless that takes long.
func (l *Ledger) Enter(ctx context.Context) {
	ctx, cancel := clock.WithTimeout(ctx, updatePause)
	defer cancel()
	_, _ = l.update(ctx) // if it takes long or fails, Run completes it and reports the cause
}

// Stored returns a mirror's entries without waiting for the nodes, which enter their changes within seconds.
func (l *Ledger) Stored(mirror string) []fate.Record { return entriesOf(l.node.Image(), mirror) }

func (l *Ledger) awaitRevision(ctx context.Context, revision meta.Revision) error {
	ctx, cancel := clock.WithTimeout(ctx, peer.StatusTimeout)
	defer cancel()
	for l.node.Image().Revision() < revision {
		if err := clock.Sleep(ctx, imagePoll); err != nil {
			return fmt.Errorf("this node has not seen the newest metadata: %w", err)
		}
	}
	return nil
}

// Waive records that the operator has purged this node's copy of an entry, or has tried to. With the last copy, the
// entry leaves the ledger. changed is false if the ledger does not have it, or only other nodes hold it.
func (l *Ledger) Waive(ctx context.Context, id string) (changed bool, err error) {
	err = l.inTurn(ctx, func() error {
		for range updateRounds {
			image := l.node.Image()
			wanted := fate.Waive(image, l.node.NodeID(), id)
			changed = len(wanted) > 0
			if !changed {
				return nil
			}
			if _, err := l.node.Commit(ctx, plansFor(image, wanted)[0]); !errors.Is(err, metastore.ErrRefused) {
				return err
			}
		}
		return errors.New("other nodes keep changing the entry")
	})
	return changed, err
}

// plansFor returns a plan for each change, which applies only if nobody has changed that entry since the image.
func plansFor(image *meta.Image, wanted fate.Changes) (plans []meta.Plan) {
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		key := image.Keys().Ledger(id)
		unchanged, write := meta.Absent(key), meta.Delete(key)
		if e, found := image.LedgerEntry(id); found {
			unchanged = meta.ModRevisionIs(key, e.ModRevision)
		}
		if r := wanted[id]; r != nil {
			write = meta.Put(key, r.Encode())
		}
		plans = append(plans, meta.Plan{Why: "update the ledger", If: []meta.Compare{unchanged}, Then: []meta.Op{write}})
	}
	return plans
}

// entriesOf returns a mirror's entries, sorted by id.
func entriesOf(image *meta.Image, mirror string) (entries []fate.Record) {
	for stored := range image.Ledger() {
		if e := (fate.Record{ID: stored.ID, LedgerRecord: *stored.Record}); e.Mirror == mirror {
			e.Holders = fate.Members(image, e.Holders)
			entries = append(entries, e)
		}
	}
	return entries
}
