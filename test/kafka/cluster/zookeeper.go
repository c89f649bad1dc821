//go:build kafka

package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
)

// startZooKeeper runs one ZooKeeper server until the test ends. Brokers retry until it listens.
func (c *Cluster) startZooKeeper() {
	c.tb.Helper()
	port := ports.Free(c.tb)
	c.zooKeeper = fmt.Sprintf("127.0.0.1:%d", port)
	file := filepath.Join(c.dir, "zookeeper.properties")
	config := fmt.Sprintf("dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%d\nadmin.enableServer=false\nforceSync=no\n",
		filepath.Join(c.dir, "zookeeper"), port)
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		c.tb.Fatal(err)
	}
	cmd := c.java(append(slices.Clone(smallJVM), "-Dzookeeper.jmx.log4j.disable=true"), "org.apache.zookeeper.server.ZooKeeperServerMain", file)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		c.tb.Fatal(err)
	}
	c.tb.Cleanup(func() {
		_ = cmd.Process.Kill()
		if _ = cmd.Wait(); cmd.ProcessState.Exited() {
			c.tb.Errorf("ZooKeeper exited by itself:\n%s", tail(out.Bytes()))
		}
	})
}

// MigrateToKRaft takes a V39 ZooKeeper cluster through Kafka's migration
// procedure (KIP-866). It calls afterPhase when the metadata has been copied,
// when the brokers run in KRaft mode, and when the migration is finalized.
func (c *Cluster) MigrateToKRaft(afterPhase func()) {
	c.tb.Helper()
	const enable = "zookeeper.metadata.migration.enable"
	port := ports.Free(c.tb)
	voters := fmt.Sprintf("%d@127.0.0.1:%d", controllerID, port)
	controller := c.newNode(controllerID, 0, []int{port})
	controller.props["controller.quorum.voters"] = voters
	controller.props["inter.broker.listener.name"] = "INTERNAL"
	controller.props["zookeeper.connect"] = c.zooKeeper
	controller.props["broker.session.timeout.ms"] = "18000"
	controller.props[enable] = "true"
	c.nodes = append(c.nodes, controller)
	if err := c.format(controller); err != nil {
		c.tb.Fatal(err)
	}
	c.opts.JVM = append(slices.Clone(smallJVM), "-Dorg.slf4j.simpleLogger.log.org.apache.kafka.metadata.migration=info")
	c.Restart(controllerID)
	c.Upgrade(V39, map[string]string{enable: "true", "inter.broker.protocol.version": "3.9",
		"controller.quorum.voters": voters, "controller.listener.names": "CONTROLLER"})
	await.NoError(c.tb, startWait, "the metadata is migrated", func() error {
		out, err := os.ReadFile(controller.logFile)
		if err == nil && !bytes.Contains(out, []byte("to DUAL_WRITE")) {
			err = fmt.Errorf("controller log:\n%s", tail(out))
		}
		return err
	})
	afterPhase()
	c.opts.ZooKeeper = false
	c.Upgrade(V39, map[string]string{"process.roles": "broker", enable: "", "inter.broker.protocol.version": "", "zookeeper.connect": ""})
	afterPhase()
	c.reconfigure(controller, map[string]string{enable: "", "zookeeper.connect": ""})
	afterPhase()
}

// Revive starts a broker unless it is running. A killed broker exits during startup while
// ZooKeeper still holds its previous session, so call this until the broker responds.
func (c *Cluster) Revive(id int) error {
	n := c.Node(id)
	n.mu.Lock()
	select {
	case <-n.done:
		n.cmd = nil
	default:
	}
	running := n.cmd != nil
	n.mu.Unlock()
	if running {
		return nil
	}
	return c.start(n)
}
