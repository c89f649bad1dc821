// Package driving carries out a stored return or restore, one phase at a time. Every phase can be repeated.
//
// returnDriver and restoreDriver each have a table of steps and an abort. Both embed a copier, which has what they share.
package driving
