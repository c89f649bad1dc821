// Package running has what every driver of a stored return or restore uses: its tasks, its connection to Kafka, its
// progress, its conditional updates, and the steps with ACLs, settings and group offsets that do not depend on the copy.
package running
