//go:build vm && !kafka

package vm_test

var startSource = startTidemark
