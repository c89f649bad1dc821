// Package logdir owns a node's log directories: their locks, identity, checkpoint
// files, free space and offline state, and the partition directories that no open
// log owns (deleted, stray and forked ones).
//
// Each directory records how far it has followed the metadata, so that a rolled-back
// store is detected at startup. The package opens no log and starts no goroutine.
package logdir
