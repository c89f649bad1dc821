// Package kafkaadmin changes the settings of Kafka's topics, and rehearses their replacement.
// It waits until every running broker has applied each change.
package kafkaadmin

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/protocol/source"
)

const (
	propagationTimeout = 10 * time.Second
	propagationPoll    = 20 * time.Millisecond
)

// Await repeats a check until it passes, fails with an error that isFinal accepts, or has failed for ten seconds.
// Those count from the first failure, so that a request that has timed out is also repeated.
func Await(ctx context.Context, isFinal func(error) bool, check func() error) error {
	err := check()
	for began := clock.Now(ctx); err != nil && !isFinal(err); err = check() {
		if clock.Since(ctx, began) > propagationTimeout || clock.Sleep(ctx, propagationPoll) != nil {
			break
		}
	}
	return err
}

// IsRefusal reports whether Kafka would reject a request again.
func IsRefusal(err error) bool {
	switch source.CodeOf(err) {
	case errcode.TopicAuthorizationFailed, errcode.GroupAuthorizationFailed, errcode.ClusterAuthorizationFailed,
		errcode.TransactionalIDAuthorizationFailed, errcode.SaslAuthenticationFailed, errcode.MessageTooLarge,
		errcode.RecordListTooLarge, errcode.InvalidRecord, errcode.InvalidTimestamp, errcode.InvalidConfig, errcode.PolicyViolation,
		errcode.InvalidPartitions, errcode.TopicDeletionDisabled, errcode.OffsetMetadataTooLarge, errcode.UnsupportedVersion,
		errcode.InvalidRequest, errcode.InvalidReplicaAssignment, errcode.InvalidTopic:
		return true
	}
	return false
}

// IsForbidden reports whether Kafka objects to a value, as opposed to the user who sends it.
func IsForbidden(err error) bool {
	code := source.CodeOf(err)
	return code == errcode.PolicyViolation || code == errcode.InvalidConfig || code == errcode.InvalidRequest
}
