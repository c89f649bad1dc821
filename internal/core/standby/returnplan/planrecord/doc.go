// Package planrecord reads and fills in the stored plan of a return or a restore. It does no I/O.
package planrecord
