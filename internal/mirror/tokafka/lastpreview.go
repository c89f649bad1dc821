package tokafka

import (
	"maps"
	"sync"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// previewShown is how long a mirror's situation mentions a blocked preview.
const previewShown = types.Millis(15 * 60 * 1000)

// lastPreviews has each mirror's newest preview on this node, so that others can see that an
// operator is stuck.
type lastPreviews struct {
	mu       sync.Mutex
	byMirror map[string]status.LastPreview // guarded by mu
}

func (l *lastPreviews) note(mirror string, p status.LastPreview, blockers []string) {
	if len(blockers) > 0 {
		p.Blockers, p.Blocker = len(blockers), phrase.Brief(blockers[0])
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byMirror == nil {
		l.byMirror = map[string]status.LastPreview{}
	}
	maps.DeleteFunc(l.byMirror, func(_ string, old status.LastPreview) bool { return p.At-old.At > previewShown })
	l.byMirror[mirror] = p
}

// LastPreview returns the mirror's newest preview on this node, or nil if there is no recent one.
func (svc *Service) LastPreview(mirror string) *status.LastPreview {
	svc.lastPreviews.mu.Lock()
	defer svc.lastPreviews.mu.Unlock()
	p, ok := svc.lastPreviews.byMirror[mirror]
	if !ok || svc.env.Node.Now()-p.At > previewShown {
		return nil
	}
	return &p
}

// PlanningStep describes what this node's planning of a return or a restore is doing. It is empty if none is running.
func (svc *Service) PlanningStep(mirror string) (string, error) {
	_, err := svc.mirror(mirror)
	return svc.plans.Step(mirror), err
}
