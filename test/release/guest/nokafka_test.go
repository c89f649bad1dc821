//go:build guest && !kafka

package guest_test

var startSource = startTidemark
