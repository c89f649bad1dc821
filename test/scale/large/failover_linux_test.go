//go:build limits

// Package large has long runs of the binary on what limits a large cluster.
package large

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/site"
)

const (
	partitionsPerTopic = 50
	timeout            = 30 * time.Minute
)

var (
	topics = flag.Int("topics", 20, "topics of 50 partitions")
	groups = flag.Int("groups", 3000, "groups, each with a transactional offset on every partition of one topic")
)

func TestConsistentFailover(t *testing.T) {
	source := startNodes(t, "source", 1)[0]
	commits := fillSource(t, source)
	nodes := startCluster(t)
	nodes[0].Run("mirror", "create", "m", "--source", source.Addr)
	awaitPoint(t, nodes[0])
	source.Kill()
	deleteGroups(t, nodes[0], commits)

	interrupted := make(chan error)
	go func() {
		_, err := nodes[0].Try("mirror", "failover", "m", "--consistent", "--yes")
		interrupted <- err
	}()
	began := time.Now()
	await.NoError(t, timeout, "the point is stored", func() error {
		time.Sleep(200 * time.Millisecond) // each poll starts a process
		if out := nodes[1].Run("meta", "mirrors/"); !strings.Contains(out, "stopped") {
			return errors.New(out)
		}
		return nil
	})
	for _, n := range nodes {
		n.Kill()
	}
	t.Logf("the point was stored after %s; the command ended with: %v", time.Since(began), <-interrupted)
	for _, n := range nodes {
		n.MustStart()
	}
	poll(t, "the failover finishes by itself", func() error { return checkWritable(nodes[2]) })
	checkOffsets(t, nodes[2], commits)
	t.Logf("the point is stored in %d parts", strings.Count(nodes[1].Run("meta", "mirror-parts/"), " bytes"))
}

func startCluster(t *testing.T) []*process.Node {
	nodes := startNodes(t, "standby", 3)
	poll(t, "three voters", func() error {
		out, err := nodes[0].Try("cluster", "status")
		if err == nil && strings.Contains(out, "learner") {
			return errors.New(out)
		}
		return err
	})
	return nodes
}

// preview returns the plan of a consistent failover of all partitions, and its JSON.
func preview(n *process.Node) (p status.Preview, out string, err error) {
	if out, err = n.Try("mirror", "preview", "m", "--failover", "-o", "json"); err == nil {
		err = json.Unmarshal([]byte(out), &p)
	}
	if err == nil && len(p.Partitions) < *topics*partitionsPerTopic {
		err = fmt.Errorf("%d partitions: %v", len(p.Partitions), p.Message)
	}
	return p, out, err
}

func awaitPoint(t *testing.T, n *process.Node) {
	poll(t, "a point after the transaction", func() error {
		p, out, err := preview(n)
		if err == nil && (p.Partitions[0].CutAt != 2 || !strings.Contains(out, "transactional group")) {
			return fmt.Errorf("an earlier point: %v", p.Message)
		}
		return err
	})
}

func startNodes(t *testing.T, name string, count int) []*process.Node {
	c := site.NewTidemark(t, site.TidemarkOptions{Name: name, Nodes: count})
	c.Set("broker.session.timeout.ms=30000").Start()
	return c.Nodes
}

// poll waits for a condition that is expensive to check.
func poll(t *testing.T, what string, check func() error) {
	t.Helper()
	began := time.Now()
	for err := check(); err != nil; err = check() {
		if t.Logf("waiting for %s: %.300v", what, err); time.Since(began) > timeout {
			t.FailNow()
		}
		time.Sleep(max(5*time.Second, time.Since(began)/8))
	}
	t.Logf("%s: %s", what, time.Since(began).Round(time.Second))
}

func topicName(i int) string { return fmt.Sprintf("topic-%05d", i) }

func createTopics(t *testing.T, source *process.Node, count int) {
	client := kclient.Admin(t, source.Addr)
	for i := range count {
		if _, err := client.CreateTopic(t.Context(), partitionsPerTopic, 1, nil, topicName(i)); err != nil {
			t.Fatal(err)
		}
	}
}

func fillSource(t *testing.T, source *process.Node) (commits []copier.Commit) {
	createTopics(t, source, *topics)
	for i := range *groups {
		commits = append(commits, copier.Commit{Group: fmt.Sprint("group-", i), Topic: topicName(i % *topics), Partitions: partitionsPerTopic, Metadata: fmt.Sprint("committed at the source by ", i)})
	}
	must.NoError(t, copier.CommitInTransaction(t.Context(), source.Addr, "id", commits))
	return commits
}

// deleteGroups deletes the polled offsets, so that only the failover can have written those found later.
func deleteGroups(t *testing.T, n *process.Node, commits []copier.Commit) {
	client := kclient.Admin(t, n.Addr)
	var names []string
	for _, c := range commits {
		names = append(names, c.Group)
	}
	poll(t, "the polled offsets are deleted", func() error {
		if _, err := client.DeleteGroups(t.Context(), names...); err != nil {
			return err
		}
		left, err := client.ListGroups(t.Context())
		if err == nil && len(left) > 0 {
			return fmt.Errorf("%d groups are left", len(left))
		}
		return err
	})
}

func checkWritable(n *process.Node) error {
	out, err := n.Try("meta", "partitions/", "-o", "json")
	if promoted := strings.Count(out, `"consistent"`); err == nil && promoted != *topics*partitionsPerTopic {
		return fmt.Errorf("%d partitions are promoted", promoted)
	}
	return err
}

func checkOffsets(t *testing.T, n *process.Node, commits []copier.Commit) {
	client, total := kclient.Admin(t, n.Addr), 0
	for _, c := range commits {
		offsets, err := client.FetchOffsets(t.Context(), c.Group)
		if err != nil || len(offsets[c.Topic]) != partitionsPerTopic {
			t.Fatalf("group %s has %d offsets: %v", c.Group, len(offsets[c.Topic]), err)
		}
		for _, o := range offsets[c.Topic] {
			if total++; o.At != c.Offset || o.Metadata != c.Metadata {
				t.Fatalf("group %s has %+v", c.Group, o)
			}
		}
	}
	t.Logf("%d offsets of %d groups are restored", total, len(commits))
}
