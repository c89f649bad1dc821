// Package findings collects the notes and blockers of a return or a restore.
package findings
