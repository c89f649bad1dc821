//go:build kafka

package scenarios

import (
	"slices"

	"tidemark/test/fixture/process"
)

// loseBothClusters rebuilds from the archive on an empty node, which takes the standby's address.
func (g *generator) loseBothClusters() {
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.add(func(r *run) { r.awaitArchived() }, "the archive is up to date")
	g.add(func(r *run) {
		r.disconnect()
		r.source.closeProducers()
		for _, n := range append(r.peers, r.node.Node) {
			n.Kill()
		}
		empty := process.NewNode(r.t, r.bin)
		empty.Addr = r.node.Addr
		r.node.Node, r.peers = empty, nil
		settings := slices.DeleteFunc(slices.Clone(r.node.settings), func(s string) bool { return s == threeReplicas })
		empty.SetCommand("serve").Set(settings...).StartReady()
		r.tidemark = r.newSite("Tidemark", empty.Addr)
		r.target = r.tidemark
		result := r.runPrinted("tidemark archive rebuild")
		r.must(result.err())
		r.followRoute(result)
		for _, command := range result.allPrinted("archive rebuild") {
			r.must(r.runPrinted(command, "--yes").err())
		}
	}, "both clusters are lost, and an empty node is rebuilt from the archive as printed")
	g.compareWithTwin("after the rebuild")
}
