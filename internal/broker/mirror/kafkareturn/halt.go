package kafkareturn

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/broker/mirror/kafkaadmin"
	"tidemark/internal/broker/mirror/logcopy"
	"tidemark/internal/core/meta"
	"tidemark/internal/vault"
)

// permanentError needs an operator. Every other error is retried.
type permanentError struct {
	error
	code string
}

func haltf(code, format string, args ...any) error {
	return permanentError{fmt.Errorf(format, args...), code}
}

// permanentf reports that one of the clusters is no longer as the plan expects.
func permanentf(format string, args ...any) error { return haltf(meta.HaltStale, format, args...) }

// textReplaced is also how release 0.3.0 stored this halt.
const textReplaced = "somebody has deleted the topic at the source"

var errTopicReplaced = haltf(meta.HaltReplaced, textReplaced)

// haltCode returns the code with which an error halts an operation, or "" if it is retried.
func haltCode(err error) string {
	if permanent, ok := errors.AsType[permanentError](err); ok {
		return permanent.code
	}
	if stop, ok := errors.AsType[*logcopy.Stop](err); ok {
		return stop.Reason
	}
	if errors.As(err, new(*vault.ErrFull)) {
		return meta.HaltVaultFull
	}
	if kafkaadmin.IsRefusal(err) {
		return meta.HaltRefused
	}
	return ""
}

func isPermanent(err error) bool { return haltCode(err) != "" }

// storedCode returns the code of a halt. Release 0.3.0 and feature level 6 keep only the text, in
// which the three codes that decide how to resume had a fixed form.
func storedCode(code, text string) string {
	switch {
	case code != "" || text == "":
		return code
	case strings.Contains(text, meta.HaltInterference):
		return meta.HaltInterference
	case strings.Contains(text, meta.HaltMismatch):
		return meta.HaltMismatch
	case strings.Contains(text, textReplaced):
		return meta.HaltReplaced
	}
	return meta.HaltStale
}

// spoils reports whether a halt means that a topic at Kafka can no longer be completed.
func spoils(code string) bool {
	return code == meta.HaltInterference || code == meta.HaltMismatch || code == meta.HaltReplaced
}

// startsOver reports whether resuming a restore must recreate its topics.
func startsOver(ret *meta.Return) bool {
	wasSimplified := slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool { return t.Rejected != nil })
	if wasSimplified && ret.Phase == meta.ReturnCopying && ret.HaltCode == meta.HaltRefused {
		return true // the simplified settings may be what rejects the records
	}
	isWriting := ret.Phase == meta.ReturnCopying || ret.Phase == meta.ReturnVerifying
	return ret.ToSource != nil && isWriting && spoils(storedCode(ret.HaltCode, ret.Halted))
}

func halt(r *meta.Return, cause error) {
	r.Halted, r.HaltCode = cause.Error(), haltCode(cause)
	if isHandingOver(r) {
		cancelHandover(r)
	}
}

// clearHalt lets an operation continue.
func clearHalt(r *meta.Return) {
	if startsOver(r) {
		r.Phase = meta.ReturnSaving
	}
	if r.Halted != "" {
		retryRejectedSettings(r)
	}
	r.Halted, r.HaltCode = "", ""
	if r.ToSource != nil {
		r.ToSource.Repeats = 0
	}
}
