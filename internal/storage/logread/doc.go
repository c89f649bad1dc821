// Package logread reads batches and records from a local log, for comparisons and scans.
package logread
