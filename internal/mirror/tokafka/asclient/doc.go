// Package asclient gets records to Kafka by writing them again as its client. That needs fillers, renumbering and
// leader elections. Return is this way for a return, and a restore uses the Copier.
package asclient
