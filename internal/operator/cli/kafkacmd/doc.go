// Package kafkacmd has the commands that work on Apache Kafka's own files.
package kafkacmd

// KafkaCmd is `tidemark kafka …`.
type KafkaCmd struct {
	Truncate truncateCmd `cmd:"" help:"Remove the unmirrored records from a stopped broker before a return."`
	Convert  ConvertCmd  `cmd:"" help:"Turn this cluster into Apache Kafka on the same machines, without copying records."`
}
