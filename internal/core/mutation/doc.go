// Package mutation declares every switch that disables a safety rule. The simulator
// (tidemark sim --mutation) and tests set one to prove that their checkers detect the
// resulting bug. Zero values leave all rules enabled, and TestOnlySimulatorSetsMutations
// checks that production code sets none. docs/internals/rules.md defines the rule numbers.
package mutation
