// Package history lets a node reproduce its mirrored replicas, and the source's topics, group
// offsets and ACLs, as they were at an earlier time.
//
// A journal records what changed in each interval. Segments that a log removes are kept by hard
// link. docs/internals/history.md describes both.
package history
