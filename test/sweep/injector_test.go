//go:build kafka

package sweep

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/test/fixture/relay"
)

type fault string

const (
	crash   fault = "crash"   // the step takes effect, and the node dies before it learns that
	lost    fault = "lost"    // the step takes effect, and its response is lost
	refusal fault = "refusal" // the step is rejected
)

// trial is one fault at one step, and the operator's reaction.
type trial struct {
	step  int // from 1; 0 is a run without a fault
	fault fault
	abort bool
}

// injector numbers the steps of an operation, and fails one of them.
type injector struct {
	trial
	// holdAt is a phase just before which the operation is aborted. Only the abort's steps are counted then.
	holdAt meta.ReturnPhase
	// limitsRetention and pipelines are the mode's.
	limitsRetention, pipelines bool
	// hasGuest makes steps of the requests in guestRefusals.
	hasGuest bool

	mu       sync.Mutex
	counting bool
	steps    []string
	// held keeps the operation where it is until the abort is stored.
	held   bool
	dead   bool
	kill   func()
	stored [2]*meta.Return
	// abortedFrom is the phase in which the abort was stored.
	abortedFrom meta.ReturnPhase
}

// next counts a step and returns its fault, if any. The caller holds the lock.
func (in *injector) next(name string) fault {
	if !in.counting {
		return ""
	}
	in.steps = append(in.steps, name)
	if len(in.steps) != in.step {
		return ""
	}
	in.held = in.abort && in.holdAt == ""
	return in.fault
}

func (in *injector) locked(f func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	f()
}

// die ends all effects of the node. The caller holds the lock.
func (in *injector) die() {
	in.dead = true
	in.kill()
}

func (in *injector) intercept(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.dead || refusals[key] == nil && (!in.hasGuest || guestRefusals[key] == nil) {
		return relay.Treatment{Drop: in.dead}
	}
	request, err := decode()
	if err != nil {
		panic(err)
	}
	if in.limitsRetention && in.counting && createsWithoutRetention(request) {
		return relay.Treatment{Response: refuseWith(request, kerr.PolicyViolation)}
	}
	if validatesOnly(request) {
		return relay.Treatment{}
	}
	if in.held {
		return relay.Treatment{Drop: true}
	}
	if produce, ok := request.(*kmsg.ProduceRequest); ok && produce.Acks == 0 { // it has no response
		return relay.Treatment{}
	}
	isRepeated := slices.Contains(in.steps[max(0, len(in.steps)-2):], key.Name())
	if isRepeated && (key == kmsg.AlterPartitionAssignments || key == kmsg.ElectLeaders) { // until the metadata shows them
		return relay.Treatment{}
	}
	switch in.next(key.Name()) {
	case crash:
		return relay.Treatment{LoseResponse: func() { in.locked(in.die) }}
	case lost:
		return relay.Treatment{LoseResponse: func() {}}
	case refusal:
		if in.pipelines && (key == kmsg.Produce || key == kmsg.WriteTxnMarkers) {
			return relay.Treatment{Drop: true}
		}
		return relay.Treatment{Response: refuse(request)}
	}
	return relay.Treatment{}
}

func createsWithoutRetention(request kmsg.Request) bool {
	create, ok := request.(*kmsg.CreateTopicsRequest)
	return ok && slices.ContainsFunc(create.Topics[0].Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool {
		return c.Name == "retention.ms" && c.Value != nil && *c.Value == "-1"
	})
}

// faultyStore treats each change of a stored return or restore as a step.
type faultyStore struct {
	metastore.Store
	in *injector
}

func (s faultyStore) Txn(ctx context.Context, txn metastore.Txn) (metastore.TxnResult, error) {
	in := s.in
	in.mu.Lock()
	defer in.mu.Unlock()
	slot, plan := in.changedPlan(txn)
	if plan == nil {
		return s.Store.Txn(ctx, txn)
	}
	aborts := plan.Phase == meta.ReturnAborting
	in.held = in.held || !in.counting && plan.Phase == in.holdAt
	if in.held && !aborts {
		return metastore.TxnResult{}, metastore.ErrUnavailable
	}
	if in.held {
		in.held, in.counting = false, true
	}
	f := in.next("store " + string(plan.Phase))
	if f == refusal {
		return metastore.TxnResult{}, metastore.ErrUnavailable
	}
	result, err := s.Store.Txn(ctx, txn)
	if result.Succeeded {
		if aborts && in.abortedFrom == "" {
			in.abortedFrom = in.stored[slot].Phase
		}
		in.stored[slot] = plan
	}
	if f == crash {
		in.die()
	}
	if f != "" {
		return metastore.TxnResult{}, metastore.ErrUnknownOutcome
	}
	return result, err
}

func (in *injector) changedPlan(txn metastore.Txn) (slot int, plan *meta.Return) {
	for _, op := range txn.Then {
		if !strings.HasSuffix(op.Key, "/mirrors/"+mirror) {
			continue
		}
		rec, err := meta.DecodeMirror(op.Key, op.Value)
		if err != nil {
			panic(err)
		}
		for slot, plan := range []*meta.Return{rec.Return, rec.SourceRestore} {
			if !reflect.DeepEqual(plan, in.stored[slot]) {
				return slot, plan
			}
		}
	}
	return 0, nil
}
