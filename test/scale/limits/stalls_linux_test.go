//go:build limits && kafka

package limits

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/site"
	"tidemark/test/fixture/slowdisk"
)

// handoverLimit is how long a hung disk may stop writes.
const handoverLimit = 30 * time.Second

func isMetadata(path string) bool { return strings.Contains(path, "/data/metadata/") }

func isLog(path string) bool { return !isMetadata(path) }

// isEtcd leaves out the file with which a node probes its metadata directory.
func isEtcd(path string) bool { return isMetadata(path) && !strings.Contains(path, "stall-probe") }

func page(n *process.Node, path string) string {
	resp, err := (&http.Client{Timeout: 15 * time.Second}).Get("http://" + n.HTTP + path)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func (c *trio) awaitText(want string, read func() string) {
	c.t.Helper()
	c.await("the node says "+want, func() error {
		if got := read(); !strings.Contains(got, want) {
			return fmt.Errorf("it says %.2000s", got)
		}
		return nil
	})
}

func printed(n *process.Node, args ...string) string {
	_, stdout, stderr := n.Command(args...)
	return stdout + stderr
}

// awaitNewController waits until the first node, which founded the cluster, has lost that role.
func (c *trio) awaitNewController() {
	c.t.Helper()
	c.await("another node is the controller", func() error {
		var status struct{ Controller int }
		text := page(c.tidemark.Nodes[1], "/api/v1/cluster")
		if json.Unmarshal([]byte(text), &status) != nil || status.Controller <= 1 {
			return errors.New(text)
		}
		return nil
	})
}

func (c *trio) expectNoExpiry() {
	c.t.Helper()
	for i, n := range c.tidemark.Nodes {
		if log := n.Output(); strings.Contains(log, "registering again") || strings.Contains(log, "makes no progress") {
			c.t.Errorf("node %d has stalled or lost its registration", i+1)
		}
	}
}

func TestAHungDiskCostsOneNode(t *testing.T) {
	for name, affects := range map[string]func(string) bool{
		"all files":    nil,
		"the logs":     func(path string) bool { return !isMetadata(path) },
		"the metadata": isMetadata,
	} {
		for _, id := range []int{1, 3} { // the controller, which also leads etcd, and a node that does neither
			t.Run(fmt.Sprint(name, " of node ", id), func(t *testing.T) {
				t.Parallel()
				hangDisk(startNodes(t, slowdisk.All), id, affects)
			})
		}
	}
}

func hangDisk(c *trio, id int, affects func(string) bool) {
	hung, other := c.tidemark.Nodes[id-1], c.tidemark.Nodes[1]
	c.createTopic("quiet")
	app := c.startApps("quiet")
	c.disks[id-1].Delay(slowdisk.Hang, affects)
	c.awaitText("a disk has stalled", func() string { return page(hung, "/readyz") })
	c.awaitText("a disk has stalled", func() string { return printed(hung, "cluster", "status") })
	c.awaitText("min.insync.replicas", func() string { return page(other, "/stopz") })
	if id == 1 {
		c.awaitNewController()
	}
	c.expectWithin(handoverLimit, "the longest write and commit", app.longestRound())
	const metric = "\ntidemark_disk_stalled_directories "
	if metrics := page(hung, "/metrics"); !strings.Contains(metrics, metric) || strings.Contains(metrics, metric+"0") {
		c.t.Errorf("the metrics show no stall: %.300s", metrics)
	}
	c.disks[id-1].Release()
	c.awaitWhole()
	c.expectWithin(5*time.Second, "the same while the node rejoins", app.longestRound())
	app.finish()
}

// Appends still complete, so no node may give up its registration.
func TestSlowSyncsStopNoWrites(t *testing.T) {
	for name, fault := range map[string]func(*trio){
		"on two nodes":          func(c *trio) { c.disks[1].Delay(slowdisk.Hang, isLog) },
		"beside a stopped node": func(c *trio) { must.NoError(c.t, c.tidemark.Nodes[1].Stop()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startNodes(t, slowdisk.Syncs)
			c.createTopic("quiet")
			app := c.startApps("quiet")
			fault(c)
			app.longestRound()
			c.disks[2].Delay(slowdisk.Hang, isLog)
			time.Sleep(handoverLimit) // the length of the fault
			c.awaitText("\ntidemark_node_registered 1", func() string { return page(c.tidemark.Nodes[2], "/metrics") })
			c.expectWithin(5*time.Second, "the longest write and commit", app.longestRound())
			app.finish()
		})
	}
}

// A new partition needs a sync before its first append.
func TestANodeWithdrawsOnceItsAppendsWaitForSyncs(t *testing.T) {
	t.Parallel()
	c := startNodes(t, slowdisk.Syncs)
	c.createTopic("quiet")
	app := c.startApps("quiet")
	c.disks[2].Delay(slowdisk.Hang, isLog)
	c.tidemark.Nodes[0].Run("topic", "create", "new", "-p", "3", "-r", "3")
	c.awaitText("\ntidemark_node_registered 0", func() string { return page(c.tidemark.Nodes[2], "/metrics") })
	c.expectWithin(handoverLimit, "the longest write and commit", app.longestRound())
	c.disks[2].Release()
	c.awaitWhole()
	app.finish()
}

func TestTwoNodesWithSlowSyncsStayDespiteAStuckPartition(t *testing.T) {
	t.Parallel()
	c := startNodes(t, slowdisk.Syncs)
	c.createTopic("quiet")
	app := c.startApps("quiet")
	c.disks[1].Delay(slowdisk.Hang, isLog)
	c.disks[2].Delay(slowdisk.Hang, isLog)
	c.tidemark.Nodes[0].Run("topic", "create", "new", "-p", "3", "-r", "3")
	time.Sleep(2 * handoverLimit) // the length of the fault
	c.expectWithin(5*time.Second, "the longest write and commit", app.longestRound())
	app.finish()
}

func TestStopzNoticesAStalledVoterThatIsStillRegistered(t *testing.T) {
	t.Parallel()
	c := startNodes(t, slowdisk.Syncs)
	asked := c.tidemark.Nodes[0]
	c.disks[2].Delay(slowdisk.Hang, isMetadata)
	asked.Run("topic", "create", "write")
	if said := page(asked, "/stopz"); !strings.Contains(said, "1 of 3 voters have stalled") {
		t.Errorf("/stopz says %s", said)
	}
	t.Log(asked.Run("cluster", "status"))
}

// ping sends a request to one node, on a new connection.
func (c *trio) ping(id int) error {
	cl := kclient.New(c.t, c.addrs[id-1])
	defer cl.Close()
	return cl.Ping(c.t.Context())
}

func TestANodeWhoseMemberAloneStallsDisconnectsItsClients(t *testing.T) {
	t.Parallel()
	c := startNodes(t, slowdisk.Syncs)
	c.createTopic("quiet")
	app := c.startApps("quiet")
	c.disks[2].Delay(slowdisk.Hang, isEtcd)
	c.tidemark.Nodes[0].Run("topic", "create", "write")
	c.awaitText("member of the metadata quorum has stalled", func() string { return page(c.tidemark.Nodes[2], "/readyz") })
	c.await("the node rejects clients", func() error {
		if c.ping(3) == nil {
			return errors.New("it responds")
		}
		return nil
	})
	c.expectWithin(handoverLimit, "the longest write and commit", app.longestRound())
	c.disks[2].Release()
	c.awaitWhole()
	c.await("the node accepts clients", func() error { return c.ping(3) })
	app.finish()
}

func TestTwoStalledVotersAllowNoStopAndDisconnectNoClient(t *testing.T) {
	for _, followed := range []bool{false, true} {
		t.Run(fmt.Sprint("followed=", followed), func(t *testing.T) {
			t.Parallel()
			c := startNodes(t, slowdisk.Syncs)
			if followed {
				c.createTopic("quiet")
			}
			healthy := c.tidemark.Nodes[2]
			c.disks[0].Delay(slowdisk.Hang, isEtcd)
			c.disks[1].Delay(slowdisk.Hang, isEtcd)
			t.Log(printed(healthy, "topic", "create", "write"))
			c.awaitText("\ntidemark_node_registered 0", func() string { return page(healthy, "/metrics") })
			if said := page(healthy, "/stopz"); !strings.Contains(said, "metadata quorum") {
				t.Errorf("/stopz says %s", said)
			}
			for began, pace := time.Now(), time.Tick(time.Second); time.Since(began) < handoverLimit/2; <-pace {
				must.NoError(t, c.ping(1), c.ping(2), c.ping(3))
			}
		})
	}
}

func TestAShutdownHandsOverWithAHungDisk(t *testing.T) {
	t.Parallel()
	c := startNodes(t, slowdisk.All)
	c.createTopic("quiet")
	app := c.startApps("quiet")
	c.disks[0].Delay(slowdisk.Hang, func(path string) bool { return !isMetadata(path) })
	c.tidemark.Nodes[0].Signal(syscall.SIGTERM)
	c.awaitNewController()
	c.expectWithin(handoverLimit, "the longest write and commit", app.longestRound())
	app.finish()
}

func TestTheOnlyNodeKeepsServingWhileSyncsHang(t *testing.T) {
	t.Parallel()
	c := newTrio(t, slowdisk.Syncs)
	c.start(site.NewTidemark(t, site.TidemarkOptions{}))
	n := c.tidemark.Nodes[0]
	n.Run("topic", "create", "quiet", "-p", "3")
	app := c.startQuietApp("quiet")
	c.disks[0].Delay(slowdisk.Hang, nil)
	time.Sleep(handoverLimit) // the length of the fault
	c.awaitText("a disk has stalled", func() string { return page(n, "/readyz") })
	c.expectWithin(5*time.Second, "the longest write and commit", app.longestRound())
	app.finish()
}

func TestAMirrorCopiesWithoutAQuorum(t *testing.T) {
	t.Parallel()
	source, c := startNode(t, ":"), startNodes(t, slowdisk.Syncs)
	source.Run("topic", "create", "t", "-p", "3")
	source.produce(source.client(), 3, 0, 1)
	c.tidemark.Mirror("create", "--source", source.Addr)
	c.tidemark.Mirror("wait")
	for _, disk := range c.disks {
		disk.Delay(slowdisk.Hang, isMetadata)
	}
	source.Run("topic", "create", "write") // which the standby tries to store
	// Not every node loses its registration, because etcd's stalled leader can still renew the leases of its followers.
	c.awaitText("\ntidemark_node_registered 0", func() (pages string) {
		for _, n := range c.tidemark.Nodes {
			pages += page(n, "/metrics")
		}
		return pages
	})
	source.produce(source.client(), 3, 1, 1)
	kclient.Poll(source.ctx, t, c.client(kgo.ConsumeTopics("t")), 6)
	c.awaitText("disk-stalled", func() string { return printed(c.tidemark.Nodes[0], "mirror", "check", site.Mirror) })
}

func TestASlowFollowerRejoinsABusyPartition(t *testing.T) {
	t.Parallel()
	c := startNodes(t, slowdisk.All)
	c.createTopic("quiet")
	app := c.startApps("quiet")
	must.NoError(t, c.tidemark.Nodes[2].Stop())
	c.disks[2].Delay(600*time.Millisecond, func(path string) bool {
		return strings.Contains(path, "/quiet-0/") && strings.HasSuffix(path, ".log")
	})
	c.tidemark.Restart()
	c.awaitWhole()
	app.finish()
}

// TestBesideKafka gives both the same faults, one after the other.
func TestBesideKafka(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *trio{
		"Kafka": startBrokers, "Tidemark": func(t *testing.T) *trio { return startNodes(t, slowdisk.Syncs) },
	} {
		t.Run(name, func(t *testing.T) {
			c := start(t)
			c.createTopic("quiet", "segment.bytes=1048576")
			c.createTopic("bulk")
			c.fill("quiet", 60)
			c.fill("bulk", 80)
			c.expectWithin(5*time.Second, "a backlog of 44 MB with fetch.min.bytes", c.readBacklog("bulk", 80))
			app := c.startApps("quiet")

			c.produceSlowly("bulk", 300)
			c.expectWithin(2*time.Second, "the longest write and commit beside slow producers", app.longestRound())

			c.deleteOnSlowDisks("quiet", 60)
			c.expectWithin(5*time.Second, "the same during retention with syncs of 200 ms", app.longestRound())
			if c.tidemark != nil {
				c.expectNoExpiry()
			}
			c.stallQuorum(app)
		})
	}
}

func (c *trio) deleteOnSlowDisks(topic string, below int64) {
	for _, disk := range c.disks {
		disk.Delay(200*time.Millisecond, nil)
		defer disk.Release()
	}
	adm := kadm.NewClient(c.client())
	_, err := adm.DeleteRecords(c.t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: below}}})
	must.NoError(c.t, err)
	c.await("the segments are gone", func() error {
		dirs, err := adm.DescribeAllLogDirs(c.t.Context(), kadm.TopicsSet{topic: {0: {}}})
		for _, dir := range dirs {
			if dir.Size() > 2<<20 {
				return fmt.Errorf("a replica has %d bytes", dir.Size())
			}
		}
		return err
	})
}

// stallQuorum stops one broker, as a rolling restart does, and hangs the syncs of a second.
func (c *trio) stallQuorum(app apps) {
	if c.kafka != nil {
		c.kafka.Stop(3)
	} else {
		must.NoError(c.t, c.tidemark.Nodes[2].Stop())
	}
	app.longestRound()
	c.disks[1].Delay(slowdisk.Hang, nil)
	defer c.disks[1].Release()
	time.Sleep(handoverLimit) // the length of the fault
	if c.tidemark != nil {
		n := c.tidemark.Nodes[0]
		c.awaitText("\ntidemark_node_registered 0", func() string { return page(n, "/metrics") })
		c.awaitText("min.insync.replicas", func() string { return page(n, "/stopz") })
		c.awaitText(": no response", func() string { return printed(n, "cluster", "status") })
		for _, probe := range []string{"/readyz", "/insyncz"} {
			c.awaitText(`"ok"`, func() string { return page(n, probe) })
			c.awaitText("a disk has stalled", func() string { return page(c.tidemark.Nodes[1], probe) })
		}
	}
	c.expectWithin(5*time.Second, "the same without a quorum", app.longestRound())
	app.finish()
}
