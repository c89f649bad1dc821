// Package kernel is the deterministic environment that every simulated system shares: virtual time,
// named random streams, processes whose tasks are coroutines, a network, disks, and the plan of
// external actions. Simulation drives a World through the fault phase and the liveness phase.
//
// Nothing here is safe for concurrent use. Each run has its own Kernel.
package kernel
