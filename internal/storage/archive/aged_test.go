//go:build bench

package archive

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/store"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/buckettest"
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

// storeAged writes the last days of one node's manifests. Those that no chain needs are only names.
func storeAged(server *buckettest.S3, node, days int) {
	state := catalog.State{Cluster: &catalog.Cluster{ID: "aged"}}.Clone()
	for i, t := range agedTopics {
		id := agedPartition(i).Topic
		state.Topics[id] = &catalog.Topic{ID: id, Name: t.name, Partitions: 1}
	}
	w := must(gzip.NewWriterLevel(nil, gzip.NoCompression))
	var previous catalog.Name
	for round := agedRounds - days*24*60; round < agedRounds; round++ {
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
		Run: int64(len(chain.Runs)), From: at.End, To: at.End + 1, Size: int64(len(raw)),
		CRC32C: crc32.Checksum(raw, castagnoli)}}}
	server.Store(archiveID+"/"+pack.Name, raw)
	at.End++
	state.Positions[id], state.Chains[id] = &at, chain
	return pack
}

func agedStore(days int) *buckettest.S3 {
	server := distantStore()
	for node := range agedNodes {
		storeAged(server, node, days)
	}
	return server
}

// BenchmarkAgedArchive reads nine nodes' manifests of 38 days from a store with 100 ms per request, of which 1% fail
// or are cut off.
func BenchmarkAgedArchive(b *testing.B) {
	server := agedStore(38)
	ctx, bucket := b.Context(), must(store.Open(server.Start(b)))
	for _, t := range agedTopics {
		b.Run("download-"+t.name, func(b *testing.B) {
			before := server.Requests.Load()
			point := must(must(List(ctx, bucket, archiveID)).PointAt(ctx, Newest))
			downloadOn(b, bucket, point, slices.DeleteFunc(point.Topics, func(other catalog.Topic) bool {
				return other.Name != t.name
			}), 1)
			b.ReportMetric(float64(server.Requests.Load()-before), "requests")
		})
	}
	b.Run("hourly-at-38-days", func(b *testing.B) { countHourlyReads(b, server) })
	b.Run("hourly-at-9-days", func(b *testing.B) { countHourlyReads(b, agedStore(9)) })
}

// countHourlyReads includes an hour's part of the audit, for the node whose partition is always written.
func countHourlyReads(b *testing.B, server *buckettest.S3) {
	u := NewUploader(UploaderOptions{Bucket: must(store.Open(server.Start(b))), Archive: archiveID, Node: 2, IntervalMs: minute,
		Now: func() types.Millis { return 1 }})
	u.stored.Store(&must(u.readOthers(b.Context())).nodes[1])
	started := server.Requests.Load()
	must(u.readOthers(b.Context()))
	listed := server.Requests.Load()
	must(0, u.audit(b.Context()))
	b.ReportMetric(float64(listed-started), "requests")
	b.ReportMetric(float64(server.Requests.Load()-listed)*fullEvery/auditEvery, "audit-requests")
}
