// Package life operates a standby of real processes as the manual describes: through the changes of a year, and out of
// each error that ends a start. It needs the build tag kafka; see docs/internals/testing.md.
package life
