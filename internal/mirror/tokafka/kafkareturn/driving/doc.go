// Package driving carries out a stored return or restore, one phase at a time. Every phase can be repeated.
package driving
