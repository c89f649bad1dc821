package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

const (
	pollInterval = 100 * time.Millisecond
	// settleWait is how long a check waits for what passes by itself, such as a follower that is catching up.
	settleWait = 30 * time.Second
	// restartWait bounds the wait for nodes that have been told to resume.
	restartWait = 15 * time.Minute
	// A node that does not respond must not keep the others paused. stepWait bounds a step
	// whose work grows with the partitions, and quickStepWait the others.
	stepWait      = 10 * time.Minute
	quickStepWait = 2 * pauseWait
)

// Peer is a node's HTTP API.
type Peer interface {
	Conversion(ctx context.Context) (Status, error)
	ConversionStep(ctx context.Context, step Step, r Request) (Report, error)
}

type peer struct {
	Peer
	id     types.BrokerID
	status Status
}

// Cluster takes all nodes through a conversion.
type Cluster struct {
	nodes []*peer // by id
	// contact is the node that the operator named. It leaves a phase last, so that the command can be repeated.
	contact *peer
}

// Result says where Kafka is or would be, and what the operator should know.
type Result struct {
	Nodes []Output `json:"nodes"`
	Notes []string `json:"notes,omitempty"`
}

// Survey finds the other nodes and their phases. All must respond.
func Survey(ctx context.Context, contact Peer, dial func(address string) (Peer, error)) (*Cluster, error) {
	own, err := contact.Conversion(ctx)
	if err != nil {
		return nil, err
	}
	if own.Phase == Starting {
		return nil, errors.New("the node is starting: wait for it, or if it waits for other nodes, give one of those as --api")
	}
	c := &Cluster{contact: &peer{contact, own.NodeID, own}}
	for _, m := range own.Members {
		p := c.contact
		if m.ID != own.NodeID {
			if p, err = reach(ctx, m, own.ClusterID, dial); err != nil {
				return nil, fmt.Errorf("every node must take part, and node %d cannot: %w", m.ID, err)
			}
		}
		c.nodes = append(c.nodes, p)
	}
	slices.SortFunc(c.nodes, func(a, b *peer) int { return cmp.Compare(a.id, b.id) })
	return c, nil
}

func reach(ctx context.Context, m Member, clusterID string, dial func(string) (Peer, error)) (*peer, error) {
	if m.HTTP == "" {
		return nil, errors.New("it is down or has no HTTP API; start it, or forget it if it is gone; " +
			"if its log says that it waits for a conversion, give it as --api")
	}
	api, err := dial(m.HTTP)
	if err != nil {
		return nil, err
	}
	status, err := api.Conversion(ctx)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w; if a conversion has stopped it, start it: "+
			"it then waits for this command, or logs why not", err)
	case status.Phase != Starting && (status.NodeID != m.ID || status.ClusterID != clusterID):
		return nil, fmt.Errorf("its address %s leads to another node: set http.listener to one that this machine can use", m.HTTP)
	}
	return &peer{api, m.ID, status}, nil
}

func (c *Cluster) in(phases ...Phase) []*peer {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(p *peer) bool { return !slices.Contains(phases, p.status.Phase) })
}

// IsUntouched reports whether no node is in a conversion.
func (c *Cluster) IsUntouched() bool { return len(c.in(Running, Starting)) == len(c.nodes) }

// IsPrepared reports whether all nodes have written their directories in the same attempt, so that only Commit is left.
func (c *Cluster) IsPrepared() bool {
	ofAnother := func(p *peer) bool { return p.status.ID != c.contact.status.ID }
	return len(c.in(Prepared, Converted)) == len(c.nodes) && !slices.ContainsFunc(c.nodes, ofAnother)
}

// send runs a step on nodes concurrently.
func send(ctx context.Context, nodes []*peer, step Step, r Request) ([]Report, error) {
	reports, errs := make([]Report, len(nodes)), make([]error, len(nodes))
	wait := stepWait
	if step == StepPause || step == StepExit {
		wait = quickStepWait
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var work sync.WaitGroup
	for i, p := range nodes {
		work.Go(func() {
			own := r
			own.ID = cmp.Or(r.ID, p.status.ID)
			if reports[i], errs[i] = p.ConversionStep(ctx, step, own); errs[i] != nil {
				errs[i] = fmt.Errorf("node %d, step %s: %w", p.id, step, errs[i])
			}
		})
	}
	work.Wait()
	return reports, errors.Join(errs...)
}

// sendContactLast is send for a step after which a node no longer knows the others.
func (c *Cluster) sendContactLast(ctx context.Context, nodes []*peer, step Step, r Request) error {
	others := slices.DeleteFunc(slices.Clone(nodes), func(p *peer) bool { return p == c.contact })
	_, err := send(ctx, others, step, r)
	if len(others) < len(nodes) {
		_, own := send(ctx, []*peer{c.contact}, step, r)
		err = errors.Join(err, own)
	}
	return err
}

// Check returns an error that lists everything that would not convert exactly.
func (c *Cluster) Check(ctx context.Context, r Request) (Result, error) {
	for deadline := clock.Now(ctx).Add(settleWait); ; {
		reports, err := send(ctx, c.nodes, StepCheck, r)
		if err != nil {
			return Result{}, err
		}
		all := mergeFindings(reports)
		if len(all.Problems)+len(all.Waiting) == 0 {
			return Result{Nodes: outputs(reports), Notes: all.Notes}, nil
		}
		if len(all.Problems) > 0 || clock.Now(ctx).After(deadline) {
			return Result{}, fmt.Errorf("nothing was converted:\n- %s",
				strings.Join(append(all.Problems, all.Waiting...), "\n- "))
		}
		if err := clock.Sleep(ctx, 10*pollInterval); err != nil {
			return Result{}, err
		}
	}
}

func mergeFindings(reports []Report) (all Findings) {
	unique := func(list, more []string) []string {
		return slices.Compact(slices.Sorted(slices.Values(append(list, more...))))
	}
	var unread, expiring []string
	for _, r := range reports {
		all.Problems = unique(all.Problems, r.Findings.Problems)
		all.Waiting = unique(all.Waiting, r.Findings.Waiting)
		all.Notes = unique(all.Notes, r.Findings.Notes)
		for partition, below := range r.Findings.Expiring {
			expiring = append(expiring, partition)
			for _, other := range reports {
				if position, ok := other.Findings.Positions[partition]; ok && position < below {
					unread = append(unread, partition)
				}
			}
		}
	}
	if len(unread) > 0 {
		all.Problems = append(all.Problems, "Kafka would expire records that a group has not read, and that only the source's "+
			"outage has kept; raise retention.ms, or move the group past them: "+phrase.Names(unread))
	} else if len(expiring) > 0 {
		all.Notes = append(all.Notes, "Kafka will expire records that only the source's outage has kept; raise retention.ms "+
			"first if a reader without committed offsets needs them: "+phrase.Names(unique(expiring, nil)))
	}
	return all
}

func outputs(reports []Report) (all []Output) {
	for _, r := range reports {
		all = append(all, *r.Output)
	}
	return all
}

// plan gathers the inventories with a step.
func (c *Cluster) plan(ctx context.Context, step Step, r Request) (*Plan, error) {
	reports, err := send(ctx, c.nodes, step, r)
	if err != nil {
		return nil, err
	}
	var inventories []*Inventory
	for _, report := range reports {
		inventories = append(inventories, report.Inventory)
	}
	return agree(inventories)
}

// Prepare stops the cluster and has Kafka's directories written. After a failure it tells the nodes to resume.
func (c *Cluster) Prepare(ctx context.Context, r Request) error {
	err := c.prepare(ctx, r)
	if err == nil {
		return nil
	}
	// All at once, so that a node that does not respond delays no other.
	if _, undoErr := send(context.WithoutCancel(ctx), c.nodes, StepResume, Request{ID: r.ID}); undoErr != nil {
		return fmt.Errorf("%w\nnot every node has resumed: %w\n"+
			"start them, then repeat the command or run it with --undo, with one of them as --api", err, undoErr)
	}
	return fmt.Errorf("%w\nnothing was converted, and Tidemark is starting again; repeat the command", err)
}

func (c *Cluster) prepare(ctx context.Context, r Request) (err error) {
	if _, err = send(ctx, c.nodes, StepPause, r); err != nil {
		return err
	}
	if r.Plan, err = c.plan(ctx, StepStop, r); err != nil {
		return err
	}
	_, err = send(ctx, c.nodes, StepPrepare, r)
	return err
}

// Commit lets Kafka start. Every node must have prepared the conversion with this id, or with the surveyed one if it is empty.
func (c *Cluster) Commit(ctx context.Context, id string) ([]Output, error) {
	reports, err := send(ctx, c.nodes, StepCommit, Request{ID: id})
	if err != nil {
		return nil, fmt.Errorf("%w\ndo not start Kafka yet: start the Tidemark nodes that are down, and repeat the command", err)
	}
	return outputs(reports), nil
}

// Exit ends the processes after a Commit with the same id.
func (c *Cluster) Exit(ctx context.Context, id string) error {
	return c.sendContactLast(ctx, c.nodes, StepExit, Request{ID: id})
}

// CheckUndo returns an error if Kafka runs on any node, or has accepted a write there. The notes name the records that
// Kafka has deleted, and that an undo brings back.
func (c *Cluster) CheckUndo(ctx context.Context) (notes []string, err error) {
	reports, err := send(ctx, c.in(Converted), StepInspect, Request{})
	for _, r := range reports {
		if r.Findings != nil {
			notes = append(notes, r.Findings.Notes...)
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes), err
}

// Undo removes Kafka's directories, and waits until Tidemark serves again.
func (c *Cluster) Undo(ctx context.Context) error {
	if _, err := c.CheckUndo(ctx); err != nil {
		return err
	}
	if _, err := send(ctx, c.in(Converted), StepRetract, Request{}); err != nil {
		return fmt.Errorf("%w\nKafka cannot start on every node now: repeat this command, or without --undo to keep Kafka", err)
	}
	if err := c.sendContactLast(ctx, c.in(Paused, Stopped, Prepared, Converted), StepResume, Request{}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, restartWait)
	defer cancel()
	for _, p := range c.nodes {
		for {
			status, err := p.Conversion(ctx)
			if err == nil && status.Phase == Running {
				p.status = status
				break
			}
			if err := clock.Sleep(ctx, pollInterval); err != nil {
				return fmt.Errorf("the conversion is undone, but node %d has not started yet; see its log: %w", p.id, err)
			}
		}
	}
	return nil
}

// WriteDrill has Kafka's directories written from a drill's topics.
func (c *Cluster) WriteDrill(ctx context.Context, r Request) (_ []Output, err error) {
	if r.Plan, err = c.plan(ctx, StepListDrill, r); err != nil {
		return nil, fmt.Errorf("%w: stop the applications that write to the drill, and repeat the command", err)
	}
	reports, err := send(ctx, c.nodes, StepWriteDrill, r)
	if err != nil {
		return nil, errors.Join(err, c.RemoveDrill(context.WithoutCancel(ctx), r.Drill))
	}
	return outputs(reports), nil
}

// RemoveDrill deletes Kafka's directories of a drill.
func (c *Cluster) RemoveDrill(ctx context.Context, name string) error {
	reports, err := send(ctx, c.nodes, StepRemoveDrill, Request{Drill: name})
	if err == nil && !slices.ContainsFunc(reports, func(r Report) bool { return r.Removed }) {
		return fmt.Errorf("no node has Kafka's directories of a drill named %q", name)
	}
	return err
}
