// Package planning reads what the plan of a return depends on, and gives it to core/standby/returnplan, which decides.
// It also plans restores at the source, with the same reader and the same checks. It changes neither cluster.
package planning
