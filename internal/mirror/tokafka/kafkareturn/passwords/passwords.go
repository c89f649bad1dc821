// Package passwords erases the salted passwords that were stored for a return to Kafka, once no return can need them. They are
// enough to authenticate with.
package passwords

import (
	"context"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// AreStored reports whether any credential has its salted password.
func AreStored(image *meta.Image) bool {
	for e := range image.Scrams() {
		if len(e.Record.SaltedPassword) > 0 {
			return true
		}
	}
	return false
}

// AreDue reports whether Erase has work.
func AreDue(image *meta.Image) bool { return len(erased(image)) > 0 }

// Erase removes the salted passwords that are due.
func Erase(ctx context.Context, env *host.Env) error {
	return env.CommitAll(ctx, func(image *meta.Image) (plans []meta.Plan, err error) {
		for chunk := range slices.Chunk(erased(image), control.CredentialsPerPlan) {
			plan, err := control.ChangeCredentials(image, control.CredentialChange{Set: chunk}, env.Node.Me())
			if err != nil {
				return nil, err
			}
			plans = append(plans, plan)
		}
		return plans, nil
	})
}

// erased returns the credentials that are due, as they are to be stored. One that Kafka has got no longer stands for Kafka's
// earlier one, whose replacement the mirror would otherwise take for a revocation.
func erased(image *meta.Image) (records []meta.ScramRecord) {
	awaited, carried := map[meta.ScramID]bool{}, map[meta.ScramID]bool{}
	for e := range image.Mirrors() {
		ret, stay := e.Record.Return, e.Record.CurrentStay()
		mayReturn := image.IsStaying(e.Record) || isFailingBack(image, stay)
		switch {
		case ret.Active() && ret.Phase == meta.ReturnMirroring:
			add(carried, ret.Users.Set)
			mayReturn = image.IsBetweenReturns(e.Record)
		case ret.Active():
			add(awaited, ret.Users.Set)
			mayReturn = true
		}
		if mayReturn {
			add(awaited, stay.Users)
		}
	}
	for e := range image.Scrams() {
		if len(e.Record.SaltedPassword) == 0 || awaited[e.ID] {
			continue
		}
		next := *e.Record
		next.SaltedPassword = nil
		if carried[e.ID] {
			next.Origin = nil
		}
		records = append(records, next)
	}
	return records
}

// isFailingBack reports whether a topic that a partial return has left here is in a failback that may yet be abandoned.
func isFailingBack(image *meta.Image, stay meta.Stay) bool {
	return slices.ContainsFunc(stay.Remaining, func(id types.TopicID) bool {
		first, _ := image.Partition(id, 0)
		return first != nil && mirror.MayGoBack(first)
	})
}

func add(set map[meta.ScramID]bool, ids []meta.ScramID) {
	for _, id := range ids {
		set[id] = true
	}
}
