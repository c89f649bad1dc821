// Package workload holds what the simulated systems share to write logs and verify them: an
// idempotent producer, a shadow copy of a log, batch comparisons, and the vault substitutes that
// mutations use.
package workload
