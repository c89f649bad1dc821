package running

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
)

// Halt records why an operation waits for the operator.
func Halt(r *meta.Return, cause error) {
	r.Halted, r.HaltCode = cause.Error(), halts.Code(cause)
	if IsHandingOver(r) {
		CancelHandover(r)
	}
}

// IsHandingOver reports a handover that has not reached the fence.
func IsHandingOver(r *meta.Return) bool { return r.Phase == meta.ReturnVerifying && r.HandoverAt > 0 }

// CancelHandover ends the preparation of running clients.
func CancelHandover(r *meta.Return) { r.HandoverAt, r.ReleasedAt = 0, 0 }
