// Package dirfiles reads and writes the files that belong to a log directory as a whole: meta.properties, the
// clean-shutdown marker, and the journal of its partitions' checkpoints.
package dirfiles
