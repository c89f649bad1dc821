// Package verify compares mirrored logs with the source, on request and in the background, and
// stores the reports.
package verify
