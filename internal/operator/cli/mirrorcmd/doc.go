// Package mirrorcmd holds the mirror, vault and events commands, which use the HTTP API.
package mirrorcmd
