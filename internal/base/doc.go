// Package base groups small libraries that know nothing about Kafka or Tidemark.
//
// It may import: nothing.
package base
