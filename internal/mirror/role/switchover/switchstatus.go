package switchover

import (
	"errors"
	"fmt"
	"strings"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// Status gives the switchover of a mirror's present start, nil if there is none.
// What went wrong is known to the broker at work alone.
func (svc *Service) Status(image *meta.Image, rec *meta.MirrorRecord) *status.SwitchoverStatus {
	s := rec.Switch
	if s == nil || s.StartID != rec.StartID {
		return nil
	}
	epoch, registered := image.BrokerEpoch(s.Broker)
	out := &status.SwitchoverStatus{Attempt: s.Attempt.Number, State: s.State, Broker: s.Broker, AtWork: registered && epoch == s.BrokerEpoch, Since: s.At}
	if r, _ := svc.deps.Running(rec.Name); r != nil && s.State == meta.SwitchReturning && s.Broker == svc.holder().Broker {
		out.Error, _ = r.Health.Last(host.SyncSwitch)
		out.Error = firstLines(out.Error)
	}
	var stays *core.Refusal
	if _, err := core.GiveUpSwitchover(rec, svc.holder(), host.RestoreOf(image), func(core.Holder) bool { return false }); !errors.As(err, &stays) {
		stays = &core.Refusal{}
	}
	out.Message = out.Words(stays.Detail, svc.env.Node.Now())
	if s.State == meta.SwitchOver && out.Message != "" {
		out.Message += svc.stayClosedWords(rec.Name, s.StartID, s.At)
	}
	return out
}

// firstLines makes one line of a text that may have one for each partition.
func firstLines(text string) string {
	const shown = 3
	lines := strings.Split(text, "\n")
	if more := len(lines) - shown; more > 0 {
		return fmt.Sprintf("%s; and %d more", strings.Join(lines[:shown], "; "), more)
	}
	return strings.Join(lines, "; ")
}
