// Package standby groups the decisions that concern a standby as a whole: whether its copy is complete, where a
// restore ends, and what a return does to Kafka. The decisions about one mirrored partition are in core/mirror.
//
// It may import: core/acl, core/epoch, core/errcode, core/group, core/meta, core/mirror, core/mutation, core/phrase,
// core/replica, core/timeline, core/transaction, core/types.
package standby
