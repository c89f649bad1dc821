// Package clustercmd holds the cluster and meta commands.
package clustercmd
