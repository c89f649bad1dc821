//go:build !linux

package keepalive

func limitSilence(int) {}

// OnPorts does nothing on this system.
func OnPorts(map[int]bool) error { return nil }
