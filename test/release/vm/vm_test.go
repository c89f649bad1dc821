//go:build vm

// Package vm_test runs the deb package under systemd and the images under podman, in a Debian guest under QEMU.
// The steps in the guest are the shell functions in testdata/guest. The source and the bucket run on the host.
package vm_test

import "testing"

// TestPackages takes a node of deploy/production from the last release through an upgrade and a power cut to
// a failover. With the build tag kafka, the source is Apache Kafka.
func TestPackages(t *testing.T) {
	s := newSite(t, "packages", startSource)
	s.do("install_release", "start_balancer", "start_unit", "add_users", "use_source")
	s.expectRecords("n1.example")

	s.whileWriting(func() { s.do("upgrade") })
	s.do("await_check", "run_timers", "monitor_units")

	s.whileWriting(func() {
		s.do("await_unsynced_records")
		s.cutPower()
	})
	s.powerOn()
	s.do("await_recovery")
	s.failOver()
	s.do("remove_package", "install_afresh")
}

// TestContainers builds both images, and runs both Compose examples.
func TestContainers(t *testing.T) {
	s := newSite(t, "containers", startTidemark)
	s.do("build_images", "run_default_command")
	s.do("configure_containers", "start_balancer", "start_container", "add_users", "use_source", "await_check")
	s.do("start_operations")
	s.failOver()
	s.do("stop_container", "run_small_compose")
}
