// Package production starts an Apache Kafka and a standby that look like production: old, large,
// far apart and secured. A Profile selects any of those properties, and Start returns the running Site.
//
// Age and size are written into Kafka's log directories, so no test waits for them. The package needs
// the build tag kafka; see docs/internals/testing.md.
package production
