//go:build limits

package limits

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

func frame(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }

// responds sends a frame on a new connection and reports whether it got a response.
func (n *node) responds(frame []byte) bool {
	conn, err := net.Dial("tcp", n.Addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	var size uint32
	if _, err := conn.Write(frame); err != nil || binary.Read(conn, binary.BigEndian, &size) != nil {
		return false
	}
	_, err = io.CopyN(io.Discard, conn, int64(size))
	return err == nil
}

func TestLargeRequestsInTwoGiB(t *testing.T) {
	const partitions = 64
	n := startNode(t, "ulimit -d 2097152")
	n.Run("topic", "create", "t", "-p", fmt.Sprint(partitions))
	n.produce(n.client(), partitions, 0, 1)
	var work sync.WaitGroup
	send := func(what string, connections int, served bool, frame []byte) {
		for range connections {
			work.Go(func() {
				if n.responds(frame) != served {
					t.Errorf("%s: served is %v", what, !served)
				}
			})
		}
	}
	const emptyNames = 8_000_000
	huge := frame(&kmsg.MetadataRequest{Version: 1})
	huge = append(binary.BigEndian.AppendUint32(huge[:len(huge)-4], emptyNames), make([]byte, 2*emptyNames)...)
	binary.BigEndian.PutUint32(huge, uint32(len(huge)-4))
	send("too many topics", 4, false, huge)
	send("too many groups", 4, false, frame(&kmsg.DescribeGroupsRequest{Groups: make([]string, 2_000_000)}))
	send("too many produce topics", 4, false, frame(&kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: make([]kmsg.ProduceRequestTopic, wire.EntriesMax+1)}))
	send("one topic repeated", 4, true, frame(&kmsg.MetadataRequest{Version: 1,
		Topics: slices.Repeat([]kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}, wire.EntriesMax)}))
	send("one resource repeated", 4, false, frame(&kmsg.DescribeConfigsRequest{Version: 1,
		Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"}}, wire.EntriesMax)}))
	groups := &kmsg.DescribeGroupsRequest{Version: 6}
	fetch := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{{Topic: "absent"}}}
	for i := range int32(wire.EntriesMax - 1) {
		groups.Groups = append(groups.Groups, fmt.Sprint(i))
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: i})
	}
	send("groups at the limit", 6, true, frame(groups))
	send("partitions at the limit", 6, true, frame(fetch))

	builder := batch.NewBuilder(batch.BuilderOptions{Codec: batch.Gzip})
	builder.AppendAt(0, types.Millis(time.Now().UnixMilli()), nil, make([]byte, 60<<20))
	zeros, err := builder.Build()
	must.NoError(t, err)
	for p := range int32(partitions) {
		send("60 MiB of zeros", 1, true, frame(&kmsg.ProduceRequest{Version: 7, Acks: 1, TimeoutMillis: int32(timeout.Milliseconds()),
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p, Records: zeros}}}}}))
	}
	work.Wait()
	if out := n.Run("topic", "describe", "t", "-o", "json"); len(regexp.MustCompile(`"end": 2\b`).FindAllString(out, -1)) != partitions {
		t.Error("not every compressed batch was appended")
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	t.Logf("%s", regexp.MustCompile(`Vm(HWM|Data).*`).FindAll(status, -1))
}
