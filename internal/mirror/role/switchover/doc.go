// Package switchover changes the primary without loss: it fences and drains the source, copies
// the final offsets and promotes, or else rolls back. It also serves the source's side of
// these requests. No other part of a mirror changes the source.
package switchover
