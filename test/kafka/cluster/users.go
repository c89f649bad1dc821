//go:build kafka

package cluster

// ZooKeeperUsers runs the brokers' version of kafka-configs.sh on the users in ZooKeeper, and returns its output.
func (c *Cluster) ZooKeeperUsers(args ...string) string {
	c.tb.Helper()
	out, err := c.java(smallJVM, "kafka.admin.ConfigCommand", append([]string{"--zookeeper", c.zooKeeper, "--entity-type", "users"}, args...)...).CombinedOutput()
	if err != nil {
		c.tb.Fatalf("kafka-configs.sh: %v\n%s", err, out)
	}
	return string(out)
}
