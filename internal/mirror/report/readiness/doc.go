// Package readiness gathers the evidence from which core/standby/verdict decides whether a mirror is
// ready for a failover.
package readiness
