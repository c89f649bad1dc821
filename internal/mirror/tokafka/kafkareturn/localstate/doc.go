// Package localstate answers what a return or a restore needs to know about this cluster.
package localstate
