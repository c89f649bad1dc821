// Package clickhouse takes ClickHouse's Kafka engine through a switchover, failovers and returns. It needs
// TIDEMARK_CLICKHOUSE_PYTHON to name a Python that has the packages of requirements.txt.
package clickhouse
