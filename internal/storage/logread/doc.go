// Package logread reads batches and records from a log, for comparisons, copies and scans.
// It verifies what it reads, and has a local log inspected where it finds damage.
package logread
