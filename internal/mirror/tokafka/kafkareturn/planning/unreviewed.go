package planning

import (
	"reflect"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// unreviewedLife is how long a caller has to start such a plan. Its facts are then hardly older than those of a new one.
const unreviewedLife = types.Millis(2000)

// unreviewed holds the newest preview that its caller starts at once, so that Kafka is not read a second time.
type unreviewed struct {
	mu      sync.Mutex // guards the following
	mirror  *meta.MirrorRecord
	request status.ReturnRequest
	result  keptPlan
	at      types.Millis
}

// keptPlan is a plan, with the metadata from before it was made.
type keptPlan struct {
	returnplan.Result
	before *meta.Image
}

func (u *unreviewed) keep(mirror *meta.MirrorRecord, r status.ReturnRequest, result keptPlan, now types.Millis) {
	if !r.Unreviewed || result.Preview.Plan == "" || len(result.Preview.Blockers) > 0 {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	r.Plan = result.Preview.Plan
	u.mirror, u.request, u.result, u.at = mirror, r, result, now
}

// take returns the plan once, and only for the same request and an unchanged mirror.
func (u *unreviewed) take(mirror *meta.MirrorRecord, r status.ReturnRequest, now types.Millis) (keptPlan, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	result := u.result
	isUsable := now-u.at <= unreviewedLife && reflect.DeepEqual(u.request, r) && reflect.DeepEqual(u.mirror, mirror)
	u.mirror, u.request, u.result = nil, status.ReturnRequest{}, keptPlan{}
	return result, isUsable
}
