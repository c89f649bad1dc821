package driving

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// setUsers gives Kafka the passwords that were set here during the stay. If Kafka rejects them, as a provider with its own
// user store does, it returns notes instead of keeping all other clients waiting.
func (d *returnDriver) setUsers(ctx context.Context) (left []string, err error) {
	var credentials []meta.ScramRecord
	var users []string
	for _, id := range d.Ret.Users.Set {
		if e, exists := d.Env.Node.Image().Scram(id); exists && len(e.Record.SaltedPassword) > 0 {
			credentials, users = append(credentials, *e.Record), append(users, id.User)
		}
	}
	err = kafkaaccess.SetUsers(ctx, d.Kafka, credentials)
	if running.IsForbidden(err) {
		return append(findings.UsersStay.Naming(slices.Compact(users)...), fmt.Sprintf("Kafka rejects their passwords: %v.", err)), nil
	}
	return nil, err
}

// forgetPasswords erases the salted passwords that no return needs any more. A credential that Kafka has got no longer
// stands for Kafka's earlier one, whose replacement the mirror would otherwise take for a revocation.
func (d *returnDriver) forgetPasswords(ctx context.Context) error {
	return d.Env.CommitAll(ctx, func(image *meta.Image) (plans []meta.Plan, err error) {
		var erased []meta.ScramRecord
		for e := range image.Scrams() {
			if len(e.Record.SaltedPassword) == 0 || isAwaited(image, d.Mirror.Name, e.ID) {
				continue
			}
			next := *e.Record
			next.SaltedPassword = nil
			if slices.Contains(d.Ret.Users.Set, e.ID) {
				next.Origin = nil
			}
			erased = append(erased, next)
		}
		for chunk := range slices.Chunk(erased, control.CredentialsPerPlan) {
			plan, err := control.ChangeCredentials(image, control.CredentialChange{Set: chunk}, d.Env.Node.Me())
			if err != nil {
				return nil, err
			}
			plans = append(plans, plan)
		}
		return plans, nil
	})
}

// isAwaited reports whether a later return, of this mirror or another, has yet to carry a credential.
func isAwaited(image *meta.Image, mirror string, id meta.ScramID) bool {
	for e := range image.Mirrors() {
		isStaying := image.IsBetweenReturns(e.Record) || e.ID != mirror && image.IsStaying(e.Record)
		if isStaying && slices.Contains(e.Record.CurrentStay().Users, id) {
			return true
		}
	}
	return false
}
