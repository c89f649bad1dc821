// Package kafkastate reads Kafka's topics, log ranges and groups for a return or a restore.
package kafkastate
