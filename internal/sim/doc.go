// Package sim runs the product's own code in a world where everything around it
// is simulated, from one seed: network, clocks, disks, crashes, the metadata
// store's faults, leases, a source cluster, clients and operators. The same seed
// gives the same run, event for event.
//
// A run is single-threaded: an event heap with virtual time and nothing else. No
// goroutine, no wall clock, no result that depends on the order of a map. Every
// random choice comes from a stream of its own name, so that switching one
// fault off leaves the others as they were; that is what the shrinker lives on.
//
// Everything from outside (what clients write, what operators order, what breaks)
// is a plan made before the run. After it comes the liveness phase:
// faults end, and within bounded virtual time the copies are equal. The checkers
// know the source's whole history and believe nothing that the system
// says. Each is tested by mutations: rules switched off.
//
// This package runs, searches, shrinks and reports. A profile selects one System:
// cluster or mirrors. They are built on kernel, kafkamodel and workload.
//
// docs/internals/simulation.md tells how to replay, search and read a story.
//
// It may import: base, broker, config, core, metastore, mirror, protocol, server, storage, telemetry.
package sim
