// Package admincmd holds the commands that use Kafka's protocol: topic, group, user and acl.
package admincmd
