// Package sweep interrupts every kind of return and restore at each request that changes Apache
// Kafka or the stored plan, and checks that Kafka ends as it was before or as the plan says.
// See docs/internals/testing.md.
package sweep
