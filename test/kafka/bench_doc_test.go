//go:build bench && kafka

// The files bench_*_test.go hold every benchmark of whole processes. docs/performance.md has their commands and results.
//
// None asserts a speed. A ratio is made of the medians of alternating runs, so that other load on the
// machine affects both sides.

package kafka_test
