package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/broker/coordinator/transactions"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// applicationsShown is how many applications get a line of their own. The details have all of them.
const applicationsShown = 4

// application is a group, or a transactional id without one, whose committed transactions a point drops.
type application struct {
	name string
	core.Rollback
}

// rollbackFindings names the applications that a consistent point sets back, those that go back furthest first.
func (svc *Service) rollbackFindings(mirror string, rollbacks []core.Rollback) []note.Note {
	if len(rollbacks) == 0 {
		return nil
	}
	return describeApplications(applicationsOf(rollbacks, svc.idsOf(mirror)), svc.env.Node.Now())
}

func applicationsOf(rollbacks []core.Rollback, idOf func(types.ProducerID) string) (list []application) {
	places := map[string]int{}
	for _, r := range rollbacks {
		name := fmt.Sprintf("Producer %d", r.Producer)
		if id := idOf(r.Producer); r.Group == "" && id != "" {
			name = "Transactional id " + phrase.Names([]string{id})
		} else if r.Group != "" {
			name = "Group " + phrase.Names([]string{r.Group})
		}
		n, isListed := places[name]
		if !isListed {
			places[name] = len(list)
			list = append(list, application{name, r})
			continue
		}
		a := &list[n]
		a.Transactions += r.Transactions
		a.Since = min(a.Since, r.Since)
		if r.CompleteAt < a.CompleteAt {
			a.Cause, a.CompleteAt, a.Unlisted = r.Cause, r.CompleteAt, r.Unlisted
		}
	}
	slices.SortFunc(list, func(a, b application) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), strings.Compare(a.name, b.name))
	})
	return list
}

func describeApplications(list []application, now types.Millis) []note.Note {
	lines := make([]string, len(list))
	for i, a := range list {
		lines[i] = a.describe(now)
	}
	shown := len(lines)
	if shown > applicationsShown {
		shown = applicationsShown - 1
	}
	notes := note.Warning.Of("").For(lines[:shown]...)
	if rest := lines[shown:]; len(rest) > 0 {
		notes = append(notes, note.Warning.Of("").Says("%d more applications go back less far.", len(rest)).For(rest...)...)
	}
	return notes
}

func (a application) describe(now types.Millis) string {
	text := fmt.Sprintf("%s goes back by %s", a.name, phrase.Count(a.Transactions, "transaction"))
	if a.Since > 0 {
		text += fmt.Sprintf(", to %s (%s ago)", status.UTC(a.Since), phrase.Span(now-a.Since))
	}
	if a.Cause.Topic == transactions.StateTopic {
		return text + ", because the mirror had not read which partitions they wrote to."
	}
	if a.Unlisted {
		return text + fmt.Sprintf(", because %s lacks later records and nothing shows that they do not depend on it.", a.Cause)
	}
	return text + fmt.Sprintf(", because of records that may be missing in %s.", a.Cause)
}
