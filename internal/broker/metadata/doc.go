// Package metadata owns a node's session with the metadata store: the image that
// one watch keeps current, the commits that change it, and the node's registration
// and lease. It knows nothing about logs or partitions; they learn of changes
// through the callbacks given to Session.Watch.
package metadata
