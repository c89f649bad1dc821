// Package metasync discovers the source's topics and partitions, creates them here, and copies
// topic configs, ACLs and SCRAM credentials.
package metasync
