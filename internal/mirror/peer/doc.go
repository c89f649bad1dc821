// Package peer runs an operation on the brokers of this cluster, because only a partition's
// leader may change it. Each service registers its handlers with the Router, a new one as an Operation.
// Request and Outcome are a wire format: see docs/internals/format/mirror-verb-api.md.
package peer
