// Package preview computes what a failback would truncate, without changing anything.
package preview
