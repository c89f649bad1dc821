// Package nodecmd holds the commands that run a node or read its files: serve, standby, config and log.
package nodecmd
