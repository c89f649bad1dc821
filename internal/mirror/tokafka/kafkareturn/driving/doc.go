// Package driving takes a stored return through its phases: the save and the delivery of Kafka's tail, the handover of
// clients, the fence, the cutover and the abort. Every phase can be repeated. A Way gets the records to Kafka.
package driving
