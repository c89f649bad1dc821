//go:build bench

package archive

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"runtime"
	"testing"
	"time"

	"tidemark/internal/archive/store"
	"tidemark/internal/batch"
	"tidemark/internal/core/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/log"
	"tidemark/internal/testkit/buckettest"
	"tidemark/internal/vfs"
)

const (
	agedNodes   = 9
	agedRounds  = 38 * 24 * 60
	chainRounds = 8 * 24 * 60
	agedStart   = 400_000 * hour
)

// agedTopics say in which of the last chainRounds each topic gets a record, and of what size. Node 1 leads the first.
var agedTopics = []struct {
	name         string
	every, bytes int
}{{"three-records", chainRounds / 3, 100}, {"one-a-minute", 1, 100}}

func agedPartition(topic int) catalog.PartitionID {
	return catalog.PartitionID{Topic: types.TopicID{byte(topic), 1}}
}

// storeAged writes 38 days of one node's manifests. Those that no chain needs are only names.
func storeAged(server *buckettest.S3, node int) {
	state := catalog.State{Cluster: &catalog.Cluster{ID: "aged"}}.Clone()
	for i, t := range agedTopics {
		id := agedPartition(i).Topic
		state.Topics[id] = &catalog.Topic{ID: id, Name: t.name, Partitions: 1}
	}
	w := must(gzip.NewWriterLevel(nil, gzip.NoCompression))
	var previous catalog.Name
	for round := range agedRounds {
		at := agedStart + types.Millis(round)*minute + types.Millis(node)
		name := catalog.Name{Order: catalog.Order(at), Time: at, Needs: catalog.Order(max(agedStart, at-chainRounds*minute)),
			Node: types.BrokerID(node + 1), Stream: fmt.Sprint("stream", node), Full: round%(fullEvery+1) == 0}
		var object bytes.Buffer
		if n := round - (agedRounds - chainRounds); n >= 0 {
			before := state.Clone()
			m := catalog.Manifest{Version: catalog.Version, Previous: previous.String(), IntervalMs: minute, State: state}
			if node < len(agedTopics) && n%agedTopics[node].every == 0 {
				m.Packs = []catalog.Pack{storeAgedRecord(server, state, node, name)}
			}
			if !name.Full {
				m.State = before.Changes(state)
			}
			w.Reset(&object)
			must(0, json.NewEncoder(w).Encode(m))
			must(0, w.Close())
		}
		name.Sum = catalog.Sum(object.Bytes())
		server.Store(archiveID+"/"+name.String(), object.Bytes())
		previous = name
	}
}

func storeAgedRecord(server *buckettest.S3, state catalog.State, topic int, name catalog.Name) catalog.Pack {
	id, at, chain := agedPartition(topic), catalog.Position{}, &catalog.Chain{}
	if state.Positions[id] != nil {
		at, chain = *state.Positions[id], state.Chains[id]
	}
	if run := int64(len(chain.Runs)); !chain.Extends(name.Stream, run, name.Time, chainRounds*minute) {
		chain = chain.With(catalog.Run{Stream: name.Stream, ID: run + 1, From: at.End, Order: name.Order, At: name.Time})
	}
	value, b := make([]byte, agedTopics[topic].bytes), batch.NewBuilder(batch.BuilderOptions{BaseOffset: at.End})
	rand.Read(value)
	b.Append(name.Time, nil, value)
	raw := must(b.Build())
	pack := catalog.Pack{Name: catalog.PackName(name.Order, name.Stream, 0), Extents: []catalog.Extent{{Partition: id,
		Run: int64(len(chain.Runs)), From: at.End, To: at.End + 1, Size: int64(len(raw)), CRC32C: crc32.Checksum(raw, castagnoli)}}}
	server.Store(archiveID+"/"+pack.Name, raw)
	at.End++
	state.Positions[id], state.Chains[id] = &at, chain
	return pack
}

func liveMiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

// BenchmarkAgedArchive reads nine nodes' manifests of 38 days from a store with 100 ms per request, of which 1% fail or are cut off.
func BenchmarkAgedArchive(b *testing.B) {
	server := &buckettest.S3{Latency: 100 * time.Millisecond, FaultEvery: 100}
	for node := range agedNodes {
		storeAged(server, node)
	}
	ctx, bucket := b.Context(), must(store.Open(server.Start(b)))
	for topic, t := range agedTopics {
		b.Run("download-"+t.name, func(b *testing.B) {
			dir, before := b.TempDir(), server.Requests.Load()
			d := NewDownloads(DownloadOptions{Bucket: bucket, FS: vfs.OS(), LogDirs: func() []string { return []string{dir} }, Dir: "downloads",
				LogConfig: func(map[string]string) log.Config { return log.DefaultConfig() }, Now: func() types.Millis { return 1 }})
			point := must(must(List(ctx, bucket, archiveID)).PointAt(ctx, Newest))
			if !must(d.Poll(ctx, point.Request([]catalog.PartitionID{agedPartition(topic)}), time.Hour)).Done {
				b.Fatal("the download has not ended")
			}
			b.ReportMetric(float64(server.Requests.Load()-before), "requests")
		})
	}
	b.Run("node", func(b *testing.B) {
		idle := liveMiB()
		u := NewUploader(UploaderOptions{Bucket: bucket, Archive: archiveID, Node: 1, IntervalMs: minute, Now: func() types.Millis { return 1 }})
		must(u.readOthers(ctx))
		b.ReportMetric(liveMiB()-idle, "live-MiB")
		before := server.Requests.Load()
		must(u.readOthers(ctx))
		b.ReportMetric(float64(server.Requests.Load()-before), "hourly-requests")
	})
}
