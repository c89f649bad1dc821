// Package verdict decides whether a standby is a complete copy of its source, and whether
// applications would work on it. Status, wait, verify, drill, failover, check and the
// metrics all report this one result.
package verdict
