// Package spring takes a Spring Boot application with Kafka transactions through a failover and a return.
// Run it with `make spring`.
package spring
