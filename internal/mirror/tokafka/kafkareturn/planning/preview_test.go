package planning

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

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
	if got := withOptions(status.ReturnRequest{Append: []string{planrecord.AllTopics}}, earlier); len(got.Rebuild) > 0 {
		t.Errorf("--append '*' rebuilds %v", got.Rebuild)
	}
}

func TestGrantCommands(t *testing.T) {
	var g returnplan.Grants
	g.Add(returnplan.OnTopic("b"), acl.Write, acl.Read)
	g.Add(returnplan.OnTopic("a"), acl.Read, acl.Write, acl.Read)
	g.Add(returnplan.OnGroup("-it's"), acl.Read)
	g.Add(returnplan.OnTransactional, acl.Write)
	var got []string
	for _, command := range grantCommands(g, &source.Config{Bootstrap: []string{"k:9092"}}, "") {
		_, options, _ := strings.Cut(command, "User:ANONYMOUS ")
		got = append(got, options)
	}
	want := []string{"--operation Write --transactional-id tidemark-return- --resource-pattern-type prefixed",
		"--operation Read --operation Write --topic a --topic b", `--operation Read --group='-it'\''s'`}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
