// Package kafkareturn groups what both ways of a return and a restore at the source share. It imports none of them.
//
// Package planning makes a plan, which is stored in the mirror's record once it is confirmed. On the controller's node,
// package driving takes it through its phases and gives the partition leaders tasks. See docs/internals/return.md.
package kafkareturn
