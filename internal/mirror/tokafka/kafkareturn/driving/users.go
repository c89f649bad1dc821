package driving

import (
	"context"
	"fmt"
	"slices"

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
