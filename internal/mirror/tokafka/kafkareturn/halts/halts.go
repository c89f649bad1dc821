package halts

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/vault"
)

// permanentError needs an operator. Every other error is retried.
type permanentError struct {
	error
	code string
}

// Errorf returns an error that halts the operation with a code.
func Errorf(code, format string, args ...any) error {
	return permanentError{fmt.Errorf(format, args...), code}
}

// Outdatedf reports that one of the clusters is no longer as the plan expects.
func Outdatedf(format string, args ...any) error { return Errorf(meta.HaltStale, format, args...) }

// ErrTopicReplaced means that the topic that is being written has been deleted at Kafka.
var ErrTopicReplaced = Errorf(meta.HaltReplaced, "somebody has deleted the topic at the source")

// Code returns the code with which an error halts an operation, or "" if it is retried.
func Code(err error) string {
	if permanent, ok := errors.AsType[permanentError](err); ok {
		return permanent.code
	}
	if stop, ok := errors.AsType[*logcopy.Stop](err); ok {
		return stop.Reason
	}
	if errors.As(err, new(*vault.ErrFull)) {
		return meta.HaltVaultFull
	}
	if _, ours := errors.AsType[*peer.Error](err); !ours && kafkaadmin.IsRefusal(err) {
		return meta.HaltRefused
	}
	return ""
}

// IsPermanent reports whether an error halts an operation.
func IsPermanent(err error) bool { return Code(err) != "" }

// Spoils reports whether a halt means that a topic at Kafka can no longer be completed.
func Spoils(code string) bool {
	return code == meta.HaltInterference || code == meta.HaltMismatch || code == meta.HaltReplaced
}

// MovedSincePlan reports that Kafka's log no longer ends where the plan says.
func MovedSincePlan(planned, now types.Offset) error {
	return &logcopy.Stop{Reason: logcopy.Interference, Detail: fmt.Sprintf("Kafka's log ends at offset %d, and at %d in the plan", now, planned)}
}

// Await polls until a change shows.
func Await(ctx context.Context, check func() error) error {
	return kafkaadmin.Await(ctx, IsPermanent, check)
}

// ErrDeletedHere means that a topic of the plan no longer exists on this cluster.
var ErrDeletedHere = Outdatedf("the topic has been deleted here")

// RetryPause also lets a request with an unknown outcome reach Kafka before its log is read.
const RetryPause = 500 * time.Millisecond
