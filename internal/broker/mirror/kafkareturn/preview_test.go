package kafkareturn

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

func TestUnreplayedTails(t *testing.T) {
	tail := func(entry string, partition int32, from, to types.Offset, replayed bool) savedTail {
		return savedTail{status.SavedTail{Topic: "t", Partition: partition, From: from, To: to, Entry: entry}, replayed, false}
	}
	var got []string
	for _, left := range unreplayed([]savedTail{
		tail("early save", 0, 10, 12, true), tail("whole", 0, 10, 20, false), tail("whole", 0, 10, 20, false), tail("after an abort", 0, 30, 31, false),
		tail("replayed elsewhere", 1, 5, 9, false), tail("replayed elsewhere", 1, 5, 9, true),
	}) {
		got = append(got, left.Entry)
	}
	if want := []string{"whole", "after an abort"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPreviewsAreBoundedAndKeepNoCredentials(t *testing.T) {
	var ps previews
	secret := map[string]string{"sasl.jaas.config": "secret"}
	for i := range 2 * previewsKept {
		ps.remember("m", fmt.Sprint(i), status.ReturnRequest{AdminConfig: secret, SourceConfig: secret})
	}
	if len(ps.list) != previewsKept || strings.Contains(fmt.Sprint(ps.list), "secret") || !ps.list[0].HadSourceConfig {
		t.Errorf("%+v", ps.list)
	}
}

func TestARequestsChoicesWinOverRecalledOnes(t *testing.T) {
	earlier := status.ReturnRequest{Topics: []string{"a", "b"}, Rebuild: []string{"a", "b"}, MoveClients: true, CopyOnly: true}
	want := status.ReturnRequest{Topics: []string{"a", "b"}, Append: []string{"a"}, Rebuild: []string{"b"}, MoveClients: true}
	if got := withOptions(status.ReturnRequest{Append: []string{"a"}}, earlier); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
	if got := withOptions(status.ReturnRequest{Append: []string{allTopics}}, earlier); len(got.Rebuild) > 0 {
		t.Errorf("--append '*' rebuilds %v", got.Rebuild)
	}
}

func TestGrantCommands(t *testing.T) {
	var g grants
	g.add(onTopic("b"), acl.Write, acl.Read)
	g.add(onTopic("a"), acl.Read, acl.Write, acl.Read)
	g.add(onGroup("-it's"), acl.Read)
	g.add(onTransactional, acl.Write)
	var got []string
	for _, command := range g.commands(&source.Config{Bootstrap: []string{"k:9092"}}) {
		_, options, _ := strings.Cut(command, "User:ANONYMOUS ")
		got = append(got, options)
	}
	want := []string{"--operation Write --transactional-id tidemark-return- --resource-pattern-type prefixed",
		"--operation Read --operation Write --topic a --topic b", `--operation Read --group='-it'\''s'`}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
