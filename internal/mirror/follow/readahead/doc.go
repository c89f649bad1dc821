// Package readahead fetches several offset ranges of a lagging partition at once and hands
// them over in log order, so that a long round trip does not limit catch-up.
//
// Kafka's fetches start at an offset but end at a byte count, so range boundaries are
// estimates: overlaps are discarded and gaps are fetched separately. Every range is fenced by
// the source's leader epoch and must be shown to continue the log.
//
// The package only ever delivers records. An error, divergence or quota ends the stream, and
// the caller repeats the fetch in a session, where those cases are handled and reported.
package readahead
