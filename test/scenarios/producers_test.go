//go:build kafka

package scenarios

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/test/fixture/cluster"
	"tidemark/test/scenarios/judge"
)

// The client libraries. franzGoV1 is limited to Kafka 3.9's requests, and so to transaction protocol version 1.
const (
	java      = "Java"
	franzGo   = "franz-go"
	franzGoV1 = "franz-go-v1"
)

const transactionTimeout = 10 * time.Minute

// producerID identifies a producer. Slot 0 is not transactional.
type producerID struct {
	library string
	slot    int
}

func (id producerID) String() string {
	if id.slot == 0 {
		return id.library
	}
	return fmt.Sprintf("%s.%d", id.library, id.slot)
}

// outgoing is a record to be produced.
type outgoing struct {
	Topic     string
	Partition int32
	judge.Record
}

type producer interface {
	begin() error
	// send sets the records' offsets.
	send(ctx context.Context, records []outgoing) error
	end(ctx context.Context, commit bool) error
	// close leaves a transaction open.
	close()
}

// batchBytes is the largest batch that a producer builds.
const batchBytes = 900_000

func (r *run) producer(s *site, id producerID) producer {
	if s.producers[id] != nil {
		return s.producers[id]
	}
	codec := r.random.IntN(len(codecs))
	var err error
	if id.library == java {
		s.producers[id], err = r.newJavaProducer(s, id, codecs[codec].name)
	} else {
		s.producers[id], err = r.newFranzProducer(s, id, codecs[codec].codec)
	}
	r.must(err)
	return s.producers[id]
}

var codecs = []struct {
	name  string
	codec kgo.CompressionCodec
}{{"none", kgo.NoCompression()}, {"gzip", kgo.GzipCompression()}, {"snappy", kgo.SnappyCompression()}, {"lz4", kgo.Lz4Compression()}, {"zstd", kgo.ZstdCompression()}}

func (s *site) closeProducers() {
	for _, p := range s.producers {
		p.close()
	}
	clear(s.producers)
	clear(s.open)
}

type franzProducer struct{ *kgo.Client }

func (r *run) newFranzProducer(s *site, id producerID, codec kgo.CompressionCodec) (producer, error) {
	options := append(clientOptions(s.addr, admin), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(),
		kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(batchBytes), kgo.MaxBufferedRecords(1<<20),
		kgo.WithHooks(&s.apis))
	if id.slot > 0 {
		options = append(options, kgo.TransactionalID(r.name(id.String())), kgo.TransactionTimeout(transactionTimeout))
	}
	if id.library == franzGoV1 {
		options = append(options, kgo.MaxVersions(kversion.V3_9_0()))
	}
	client, err := kgo.NewClient(options...)
	return franzProducer{client}, err
}

func (f franzProducer) begin() error { return f.BeginTransaction() }

func (f franzProducer) send(ctx context.Context, records []outgoing) error {
	results := make(chan error, len(records))
	for i, r := range records {
		record := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Timestamp: time.UnixMilli(r.Timestamp)}
		if r.Header != "" {
			record.Headers = []kgo.RecordHeader{{Key: "h", Value: []byte(r.Header)}}
		}
		f.Produce(ctx, record, func(acked *kgo.Record, err error) {
			records[i].Offset = acked.Offset
			results <- err
		})
	}
	err := f.Flush(ctx)
	for i := 0; i < len(records) && err == nil; i++ {
		err = <-results
	}
	return err
}

func (f franzProducer) end(ctx context.Context, commit bool) error {
	return f.EndTransaction(ctx, kgo.TransactionEndTry(commit))
}

func (f franzProducer) close() { f.Close() }

// startJava starts the JVM that runs all Java producers of a batch, and returns its address.
func startJava(t *testing.T) string {
	cmd := cluster.Java(t.Context(), t, "Producers")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdout, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	line, err := bufio.NewReader(stdout).ReadString('\n')
	port, found := strings.CutPrefix(strings.TrimSpace(line), "port ")
	if !found {
		t.Fatalf("the Java class Producers did not start (run `make scenarios`): %q, %v", line, err)
	}
	return "127.0.0.1:" + port
}

type javaProducer struct {
	conn      net.Conn
	responses *json.Decoder
}

func (r *run) newJavaProducer(s *site, id producerID, codec string) (producer, error) {
	conn, err := net.Dial("tcp", r.javaAddr)
	if err != nil {
		return nil, err
	}
	properties := map[string]any{"bootstrap.servers": s.addr, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": jaas(admin) + ";",
		"compression.type": codec, "batch.size": batchBytes, "linger.ms": 10_000, "enable.metrics.push": false, "retry.backoff.ms": 20, "retry.backoff.max.ms": 200}
	if id.slot > 0 {
		properties["transactional.id"], properties["transaction.timeout.ms"] = r.name(id.String()), transactionTimeout.Milliseconds()
	}
	j := javaProducer{conn, json.NewDecoder(conn)}
	_, err = j.request(map[string]any{"op": "open", "properties": properties})
	return j, err
}

func (j javaProducer) request(request map[string]any) (offsets []int64, err error) {
	var response struct {
		Offsets []int64
		Error   string
	}
	if err := errors.Join(j.conn.SetDeadline(time.Now().Add(waitLimit)), json.NewEncoder(j.conn).Encode(request), j.responses.Decode(&response)); err != nil {
		return nil, err
	}
	return response.Offsets, errorUnless(response.Error == "", "Java producer, %s: %s", request["op"], response.Error)
}

func (j javaProducer) begin() error {
	_, err := j.request(map[string]any{"op": "begin"})
	return err
}

func (j javaProducer) send(_ context.Context, records []outgoing) error {
	offsets, err := j.request(map[string]any{"op": "send", "records": records})
	for i, offset := range offsets {
		records[i].Offset = offset
	}
	return err
}

func (j javaProducer) sendOffset(group, topic string, partition int32, offset int64) error {
	_, err := j.request(map[string]any{"op": "offset", "group": group, "topic": topic, "partition": partition, "offset": offset})
	return err
}

func (j javaProducer) end(_ context.Context, commit bool) error {
	_, err := j.request(map[string]any{"op": map[bool]string{true: "commit", false: "abort"}[commit]})
	return err
}

func (j javaProducer) close() { _ = j.conn.Close() }

// awaitProducersSee waits until the franz-go producers that know a topic know its new partitions. Java's wait by themselves.
func (r *run) awaitProducersSee(s *site, topic string, partitions int) {
	for _, p := range s.producers {
		if f, ok := p.(franzProducer); ok {
			r.await("a producer sees the new partition", func() error {
				f.ForceMetadataRefresh()
				first, _, _ := f.PartitionLeader(topic, 0)
				last, _, _ := f.PartitionLeader(topic, int32(partitions-1))
				return errorUnless(first < 0 || last >= 0, "it does not")
			})
		}
	}
}
