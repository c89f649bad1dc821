// Package scenarios runs generated combinations of settings, records, events and operations
// against the Tidemark binary and Apache Kafka. Package judge decides whether the result is right.
//
// TestTwin compares with a second Kafka that never fails instead, through package twin.
//
// A seed determines a scenario: a list of steps. To add a kind of step, write a generator method
// that appends it, and list the method in one of the tables in generate_test.go.
// The tests need the build tag kafka; see `make scenarios` and docs/internals/scenarios.md.
package scenarios
