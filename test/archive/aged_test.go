//go:build s3

package archive

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"testing"
	"time"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/buckettest"
	"tidemark/test/fixture/must"
)

// BenchmarkAgedMemory starts a node whose archive has nine other nodes' empty manifests of 38 days.
func BenchmarkAgedMemory(b *testing.B) {
	const nodes, minutes = 9, 38 * 24 * 60
	dir := b.TempDir()
	n := startNode(b, "archive.url=file://"+dir, quickUploads)
	createTopic(b, connect(b, n), "orders", 1)
	awaitRecords(b, n, "file://"+dir, 0)
	young := peakMiB(b, n)
	must.NoError(b, n.Stop())
	ids, err := bucket.Directory(dir).Dirs(b.Context())
	must.NoError(b, err)

	var object bytes.Buffer
	w := gzip.NewWriter(&object)
	fmt.Fprint(w, `{"version":1,"intervalMs":60000}`)
	must.NoError(b, w.Close())
	server, now := &buckettest.S3{Latency: 100 * time.Millisecond, FaultEvery: 100}, types.Millis(time.Now().UnixMilli())
	for i := range nodes * minutes {
		at := now - types.Millis(i)*60_000/nodes
		name := catalog.Name{Order: catalog.Order(at), Time: at, Needs: catalog.Order(at), Node: types.BrokerID(2 + i%nodes),
			Stream: fmt.Sprintf("%012d", i%nodes), Full: i/nodes%60 == 0, Sum: catalog.Sum(object.Bytes())}
		server.Store(ids[0]+"/"+name.String(), object.Bytes())
	}
	n.Set("archive.url=" + server.Start(b)).StartReady()
	uploads := map[float64]bool{}
	await.NoErrorEvery(b, 200*time.Millisecond, 10*time.Minute, "the node has listed and audited the archive", func() error {
		uploads[scrape(b, n)["uploaded_bytes_total"]] = true
		if len(uploads) < 70 {
			return fmt.Errorf("%d rounds so far", len(uploads))
		}
		return nil
	})
	b.ReportMetric(peakMiB(b, n)-young, "added-peak-MiB")
}
