//go:build kafka && kubernetes

package kubernetes_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/process"
)

const (
	image         = "local.example/tidemark:new"
	releasedImage = "local.example/tidemark:released"
)

// site is a secured standby of three pods, its source, and what was written to either.
type site struct {
	*release
	source  *source
	written ledger
}

// install starts a source, and installs a chart with the values of testdata/values.yaml and the given arguments.
func install(t *testing.T, arguments string) *site {
	run(t, "", "testdata/import-image", process.Binary(t, "kubernetes"), image)
	s := &site{source: startSource(t)}
	s.release = newRelease(t, s.source)
	for range 3 {
		s.addVolume()
	}
	s.whileMirroring(func() {
		s.helm("install dr " + arguments + " -f testdata/values.yaml")
		s.awaitPods()
	})
	for _, user := range []string{"alice", "mirror"} {
		s.tidemark(0, "user add "+user+" --password-file /dev/stdin", user+"-secret")
	}
	s.await(inPod(0, "mirror check standby"), "is ready for a failover")
	return s
}

// whileMirroring runs action under writes to the source, and then expects all records at the standby.
func (s *site) whileMirroring(action func()) {
	s.written.whileWriting(s.t, kclient.New(s.t, s.source.admin, kclient.Partitioned()), action)
	s.await(inPod(0, "mirror wait standby"), "")
}

// whilePrimary runs action under writes to the pods, and then expects all records there.
func (s *site) whilePrimary(action func()) {
	s.written.whileWriting(s.t, kclient.New(s.t, outside, s.application()...), action)
	s.written.expectAt(s.t, inside, s.application()...)
}

func (s *site) failOver() {
	s.source.KillAll()
	s.t.Log(s.tidemark(2, "mirror failover standby --yes", ""))
	s.written.expectAt(s.t, outside, s.application()...)
}

// TestUpgradeAndFailover installs the last release, deletes a pod, upgrades the chart and the image, and fails over.
func TestUpgradeAndFailover(t *testing.T) {
	released := t.TempDir()
	run(t, "", "sh", "-c", `git -C ../../.. archive "$0:deploy/helm/tidemark" | tar -x -C "$1"`, os.Getenv("TIDEMARK_RELEASE"), released)
	run(t, "", "testdata/import-image", os.Getenv("TIDEMARK_RELEASE_BIN"), releasedImage)
	s := install(t, released+" --set image="+releasedImage)
	s.whileMirroring(func() {
		s.kubectl("delete pod dr-1")
		s.awaitPod(1)
	})
	s.whileMirroring(func() {
		s.helm("upgrade dr " + chart + " --reuse-values --set image=" + image)
		s.awaitPods()
	})
	s.await(inPod(0, "mirror check standby"), "is ready for a failover")
	if images := s.kubectl("get pods -o jsonpath={.items[*].status.containerStatuses[0].image}"); strings.Count(images, image) != 3 {
		t.Fatalf("the pods run %s", images)
	}
	s.failOver()
	s.whilePrimary(func() {
		s.kubectl("rollout restart statefulset/dr")
		s.awaitPods()
	})
}

// TestOperations installs this chart, and follows the procedures of docs/kubernetes.md.
func TestOperations(t *testing.T) {
	archive := podDirectory(t)
	s := install(t, chart+" --set image="+image+" -f "+authtest.File(t, fmt.Sprintf(`config: {archive.url: "file:///archive"}
volumes: &volumes [{name: archive, hostPath: {path: %q}}]
volumeMounts: &mounts [{name: archive, mountPath: /archive}]
archiveJobs: {prune: {schedule: "0 3 1 1 *"}, verify: {schedule: "0 5 1 1 *"}, volumes: *volumes, volumeMounts: *mounts}
`, archive)))
	s.whileMirroring(s.loseVolume)
	s.failOver()
	s.whilePrimary(s.scaleUpAndDown)
	s.restoreMetadata()
	s.whilePrimary(s.runArchiveJobs)
}

func (s *site) loseVolume() {
	s.addVolume()
	s.kubectl("delete pvc data-dr-2 --wait=false")
	s.kubectl("delete pod dr-2")
	s.await(inNamespace("logs dr-2"), "cluster replace")
	s.await(inPod(0, "cluster replace 2 --yes"), "")
	s.awaitPod(2)
}

func (s *site) scaleUpAndDown() {
	s.addVolume()
	s.helm("upgrade dr " + chart + " --reuse-values --set replicas=4")
	s.awaitPod(3)
	s.tidemark(0, "cluster rebalance --yes", "")
	s.tidemark(0, "cluster decommission 3 --yes", "")
	s.helm("upgrade dr " + chart + " --reuse-values --set replicas=3")
	s.kubectl("wait --for=delete --timeout=3m pod/dr-3")
	for line := range strings.Lines(s.tidemark(0, "cluster status", "")) {
		if strings.Contains(line, "node-3-") {
			s.await(inPod(0, "cluster remove --yes "+strings.Fields(line)[0]), "")
		}
	}
	s.await(inPod(0, "cluster forget 3"), "")
	s.kubectl("delete pvc data-dr-3")
}

func (s *site) restoreMetadata() {
	backup := s.tidemark(0, "cluster backup -", "")
	s.tidemark(0, "topic create after-the-backup", "")
	s.helm("upgrade dr " + chart + " --reuse-values --set maintenance=true")
	s.kubectl("annotate pod -l app.kubernetes.io/name=tidemark,app.kubernetes.io/instance=dr --overwrite refreshed=1")
	await.NoErrorEvery(s.t, time.Second, patience, "the kubelet refreshes the ConfigMap", func() error {
		files, err := filepath.Glob("/var/lib/kubelet/pods/*/volumes/kubernetes.io~configmap/config/maintenance")
		if err == nil && len(files) < 3 {
			return fmt.Errorf("only %d pods have the maintenance file", len(files))
		}
		return err
	})
	// The timeout is below stopWaitSeconds, for which a pod without the file would wait.
	s.kubectl("delete pod --timeout=2m -l app.kubernetes.io/name=tidemark,app.kubernetes.io/instance=dr")
	for pod := range 3 {
		s.await(inNamespace(fmt.Sprint("logs dr-", pod)), "maintenance mode")
	}
	s.tidemark(0, "cluster restore - --config /etc/tidemark/config/server-0.properties --yes", backup)
	for pod := 1; pod < 3; pod++ {
		s.tidemark(pod, fmt.Sprintf("cluster rejoin --config /etc/tidemark/config/server-%d.properties --yes", pod), "")
	}
	s.helm("upgrade dr " + chart + " --reuse-values --set maintenance=false")
	s.awaitPods()
	if topics := s.tidemark(1, "topic list", ""); strings.Contains(topics, "after-the-backup") {
		s.t.Fatalf("the metadata was not restored:\n%s", topics)
	}
}

func (s *site) runArchiveJobs() {
	s.await(inPod(0, "archive verify file:///archive"), "Restorable to") // the nodes have just started, and a job has one attempt
	for _, job := range []string{"verify", "prune"} {
		s.kubectl("create job " + job + " --from=cronjob/dr-archive-" + job)
		s.kubectl("wait --for=condition=Complete --timeout=3m job/" + job)
		s.t.Log(s.kubectl("logs job/" + job))
	}
}
