// Package exactlyonce keeps the history of the source's transactional offset commits, so that
// a consistent failover can match consumer offsets to the records it keeps.
package exactlyonce
