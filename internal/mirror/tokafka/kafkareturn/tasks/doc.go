// Package tasks runs the parts of a return or a restore that need a partition's log or a group's coordinator.
// A Dispatcher sends each task to the Worker of every broker, and polls it.
package tasks
