//go:build bench && kafka

package kafka_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

// bareBroker is the floor of the CPU comparison: the least that a Go server must do for kcat.
// It checks a batch's CRC, decompresses it, appends it to a file, and serves it with sendfile.
// It checks no records or sequence numbers, and has no replication state or metrics.
type bareBroker struct {
	b    *testing.B
	dir  string
	addr *net.TCPAddr
	mu   sync.Mutex
	logs map[string][]*bareLog
}

type bareLog struct {
	file               *os.File
	offsets, positions []int64 // of each batch, and of the end
}

func (l *bareLog) end() int64 { return l.offsets[len(l.offsets)-1] }

func startBareBroker(b *testing.B) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(b, err)
	s := &bareBroker{b: b, dir: b.TempDir(), addr: listener.Addr().(*net.TCPAddr), logs: map[string][]*bareLog{}}
	var work sync.WaitGroup
	b.Cleanup(func() { listener.Close(); work.Wait() })
	work.Go(func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			work.Go(func() { s.serve(c) })
		}
	})
	return s.addr.String()
}

func (s *bareBroker) check(err error) {
	if err != nil {
		s.b.Error(err)
	}
}

func (s *bareBroker) topic(name string) []*bareLog {
	for p := len(s.logs[name]); p < cpuPartitions; p++ {
		f, err := os.Create(filepath.Join(s.dir, fmt.Sprint(name, p)))
		s.check(err)
		s.logs[name] = append(s.logs[name], &bareLog{f, []int64{0}, []int64{0}})
	}
	return s.logs[name]
}

func (s *bareBroker) serve(c net.Conn) {
	defer c.Close()
	in, frame, out := bufio.NewReaderSize(c, 64<<10), make([]byte, 1<<20), make([]byte, 4<<10)
	for {
		if _, err := io.ReadFull(in, frame[:4]); err != nil {
			return
		}
		r := kbin.Reader{Src: frame}
		r.Src = frame[:r.Int32()]
		if _, err := io.ReadFull(in, r.Src); err != nil {
			return
		}
		req := kmsg.RequestForKey(r.Int16())
		req.SetVersion(r.Int16())
		out = kbin.AppendInt32(out[:4], r.Int32())
		if r.NullableString(); req.IsFlexible() {
			kmsg.SkipTags(&r)
		}
		s.check(req.ReadFrom(r.Src))
		s.mu.Lock()
		if fetch, ok := req.(*kmsg.FetchRequest); ok {
			if fetch.Version != 10 {
				s.b.Errorf("kcat sent Fetch v%d, and the bare broker serves only v10", fetch.Version)
			}
			s.fetch(c, out, fetch.Topics[0])
		} else {
			out = s.respond(req).AppendTo(out)
			kbin.AppendInt32(out[:0], int32(len(out)-4))
			c.Write(out) // a failure ends the next read
		}
		s.mu.Unlock()
	}
}

func (s *bareBroker) respond(req kmsg.Request) kmsg.Response {
	response := req.ResponseKind()
	switch r := response.(type) {
	case *kmsg.ApiVersionsResponse:
		// librdkafka compresses only if it sees all of these.
		for key, version := range map[kmsg.Key]int16{kmsg.Produce: 7, kmsg.Fetch: 10, kmsg.ListOffsets: 1, kmsg.Metadata: 4, kmsg.FindCoordinator: 0, kmsg.ApiVersions: 3, kmsg.InitProducerID: 0} {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.InitProducerIDResponse:
		r.ProducerID = 1
	case *kmsg.MetadataResponse:
		r.Brokers = []kmsg.MetadataResponseBroker{{Host: s.addr.IP.String(), Port: int32(s.addr.Port)}}
		for i, t := range req.(*kmsg.MetadataRequest).Topics {
			r.Topics = append(r.Topics, kmsg.MetadataResponseTopic{Topic: t.Topic})
			for p := range int32(cpuPartitions) {
				r.Topics[i].Partitions = append(r.Topics[i].Partitions, kmsg.MetadataResponseTopicPartition{Partition: p})
			}
		}
	case *kmsg.ListOffsetsResponse: // kcat names one partition per request, here and in Produce
		t := req.(*kmsg.ListOffsetsRequest).Topics[0]
		r.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: t.Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: t.Partitions[0].Partition}}}}
	case *kmsg.ProduceResponse:
		t := req.(*kmsg.ProduceRequest).Topics[0]
		p := t.Partitions[0]
		base := s.append(s.topic(t.Topic)[p.Partition], p.Records)
		r.Topics = []kmsg.ProduceResponseTopic{{Topic: t.Topic, Partitions: []kmsg.ProduceResponseTopicPartition{{Partition: p.Partition, BaseOffset: base}}}}
	}
	return response
}

func (s *bareBroker) append(l *bareLog, raw []byte) int64 {
	h, err := batch.ParseHeader(raw)
	s.check(err)
	s.check(batch.VerifyCRC(raw))
	scratch := batch.BorrowScratch(nil)
	defer scratch.Release()
	records := batch.Records(raw, scratch)
	s.check(records.Err())
	base, position := l.end(), l.positions[len(l.positions)-1]
	kbin.AppendInt64(raw[:0], base)
	_, err = l.file.WriteAt(raw, position)
	s.check(err)
	l.offsets, l.positions = append(l.offsets, base+int64(h.RecordsCount)), append(l.positions, position+int64(len(raw)))
	return base
}

// fetch writes a response of version 10.
func (s *bareBroker) fetch(c net.Conn, out []byte, t kmsg.FetchRequestTopic) {
	const partitionHeaderBytes = 38
	logs, sizes, total := s.topic(t.Topic), make([]int64, len(t.Partitions)), 0
	for i, p := range t.Partitions {
		l := logs[p.Partition]
		at, _ := slices.BinarySearch(l.offsets, p.FetchOffset)
		_, err := l.file.Seek(l.positions[at], io.SeekStart)
		s.check(err)
		sizes[i] = min(int64(p.PartitionMaxBytes), l.positions[len(l.positions)-1]-l.positions[at])
		total += int(sizes[i])
	}
	if total == 0 {
		time.Sleep(cpuFetchWait)
	}
	out = kbin.AppendArrayLen(append(out, make([]byte, 10)...), 1) // throttle time, error code, session id; topics
	out = kbin.AppendArrayLen(kbin.AppendString(out, t.Topic), len(sizes))
	kbin.AppendInt32(out[:0], int32(len(out)-4+len(sizes)*partitionHeaderBytes+total))
	for i, p := range t.Partitions {
		l := logs[p.Partition]
		out = kbin.AppendInt16(kbin.AppendInt32(out, p.Partition), 0)
		out = kbin.AppendInt64(kbin.AppendInt64(kbin.AppendInt64(out, l.end()), l.end()), 0) // high watermark, last stable offset, log start
		c.Write(kbin.AppendInt32(kbin.AppendArrayLen(out, 0), int32(sizes[i])))
		io.CopyN(c, l.file, sizes[i])
		out = out[:0]
	}
}
