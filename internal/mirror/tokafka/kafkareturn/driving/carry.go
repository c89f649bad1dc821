package driving

import (
	"context"
	"errors"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
)

// revokedACLs returns a note about the carried ACLs that have been deleted here since the plan was made.
func (d *returnDriver) revokedACLs() []string {
	var notes note.List
	here := d.Env.Node.Image().ACLs()
	for _, b := range d.Ret.ACLs {
		if !here.Has(b) {
			notes.AddFor(note.Plain("These ACLs were deleted here during the return, but are IN FORCE at Kafka. "+
				"Delete them there"), b.String())
		}
	}
	return notes.Messages()
}

// takeBackAccess reverts the grants of a failed cutover, and its quotas, which could keep the copy from catching up.
// It may fail, because Kafka may be why the cutover did.
func (d *returnDriver) takeBackAccess(ctx context.Context) {
	if len(d.Ret.ACLs)+len(d.Ret.Quotas) == 0 {
		return
	}
	kafka, err := d.Env.DialWriter(d.Ret.Bootstrap, d.Ret.ClientConfig, d.Ret.ClusterID)
	if err == nil {
		defer kafka.Close()
		grants, unread := kafkaaccess.LateGrants(ctx, kafka, d.Ret.ACLs)
		err = errors.Join(unread, kafkaaccess.RevertACLs(ctx, kafka, grants), kafkaaccess.RevertQuotas(ctx, kafka, d.Ret.Quotas))
	}
	if err != nil {
		d.Env.Logger.Warn("carried grants and quotas may stay in force at Kafka during the copy", "mirror", d.Mirror.Name, "err", err)
	}
}
