// Package groupsync copies committed offsets from the source and keeps them within the local
// logs after a truncation or a failover.
package groupsync
