package driving

import (
	"context"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
)

// revokedACLs returns a note about the carried ACLs that have been deleted here since the plan was made.
func (d *returnDriver) revokedACLs() []string {
	var notes note.List
	here := d.env.Node.Image().ACLs()
	for _, b := range d.ret.ACLs {
		if !here.Has(b) {
			notes.AddFor(note.Plain("These ACLs were deleted here during the return, but are IN FORCE at Kafka. "+
				"Delete them there"), b.String())
		}
	}
	return notes.Messages()
}

// liftQuotas takes back the quotas of a failed cutover, which could keep the copy from catching up.
// It may fail, because Kafka may be why the cutover did.
func (d *returnDriver) liftQuotas(ctx context.Context) {
	if len(d.ret.Quotas) == 0 {
		return
	}
	kafka, err := d.env.DialWriter(d.ret.Bootstrap, d.ret.ClientConfig, d.ret.ClusterID)
	if err == nil {
		defer kafka.Close()
		err = kafkaaccess.RevertQuotas(ctx, kafka, d.ret.Quotas)
	}
	if err != nil {
		d.env.Logger.Warn("carried quotas may stay in force at Kafka and slow the copy", "mirror", d.rec.Name, "err", err)
	}
}
