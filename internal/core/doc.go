// Package core groups the decisions: replication, mirroring, groups, transactions and metadata changes. Its packages
// turn events into effects, with no I/O, clock, goroutines or randomness, so that tests and the simulator can run
// them in any order. The code that carries out the effects belongs in broker or mirror.
//
// It may import: base/assert, base/probe.
package core
