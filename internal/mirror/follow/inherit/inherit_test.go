package inherit

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
)

func pairs(text string) map[string]string {
	out := map[string]string{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func TestValuesOf(t *testing.T) {
	const before, after = "log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"
	for described, want := range map[string]string{
		"log.retention.ms= log.retention.minutes= log.retention.hours=-1":     "log.retention.ms=-1",
		"log.retention.ms= log.retention.minutes=2 log.retention.hours=1":     "log.retention.ms=120000",
		"log.retention.ms=5 log.retention.hours=1 log.roll.hours=1":           "log.retention.ms=5 log.roll.ms=3600000",
		"log.message.timestamp.difference.max.ms=9 " + after + "=7":           before + "=9 " + after + "=7",
		"group.min.session.timeout.ms=0 group.consumer.assignors=com.Example": "group.min.session.timeout.ms=0",
		"authorizer.class.name=x super.users=User:a min.insync.replicas=2":    "",
		"num.io.threads=8 vendor.key=1 log.dirs=/data":                        "",
	} {
		if got := ValuesOf(pairs(described)); !maps.Equal(got, pairs(want)) {
			t.Errorf("%s: got %v, want %s", described, got, want)
		}
	}
}

// cluster describes the metadata of a standby with the mirror m of the source "a".
type cluster struct {
	// from and inherited are the source and the values of the present settings.
	from, inherited string
	// mirrored and local are the configs of a topic of that kind; "-" for a topic without any.
	mirrored, local string
}

func (c cluster) image(t *testing.T) *meta.Image {
	keys := meta.KeysOf("c")
	var kvs []meta.KV
	put := func(key string, value []byte) {
		kvs = append(kvs, meta.KV{Key: key, Value: value, CreateRevision: 1, ModRevision: 1})
	}
	topic := func(name, configs string, p meta.PartitionRecord) {
		if configs == "" {
			return
		}
		id := types.TopicID{name[0]}
		p.Replicas, p.Leader, p.MinISR = []types.BrokerID{1}, types.NoBroker, 1
		put(keys.Topic(id), meta.TopicRecord{ID: id, Name: name, Partitions: 1, Configs: pairs(configs)}.Encode())
		put(keys.Partition(id, 0), p.Encode())
	}
	put(keys.Broker(1), meta.BrokerRecord{ID: 1, DirectoryID: "d", Incarnation: "i"}.Encode())
	put(keys.Mirror("m"), meta.MirrorRecord{
		Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}, SourceClusterID: "a",
	}.Encode())
	if c.from != "" {
		inherited := &meta.InheritedConfigs{ClusterID: c.from, Configs: pairs(c.inherited)}
		put(keys.BrokerConfig(types.NoBroker), meta.BrokerConfigRecord{Inherited: inherited}.Encode())
	}
	topic("mirrored", c.mirrored, meta.PartitionRecord{Mirror: mirror.NewMirrored("m", "s")})
	topic("local", c.local, meta.PartitionRecord{Writable: true, Timelines: timeline.List{{ID: "t"}}})
	image, _ := meta.Load("c", kvs, 1)
	for fault := range image.Faults() {
		t.Fatal(fault)
	}
	return image
}

func TestWhenADefaultMayChange(t *testing.T) {
	const short, long, unlimited = "log.retention.ms=5", "log.retention.ms=9", "log.retention.ms=-1"
	const large = "message.max.bytes=2000000"
	for name, c := range map[string]struct {
		cluster
		offered, excluded, want string
	}{
		"no topics":              {offered: short + " num.partitions=1 " + large, want: short + " " + large},
		"longer":                 {cluster: cluster{"a", short, "-", "-"}, offered: unlimited, want: unlimited},
		"shorter, local topic":   {cluster: cluster{local: "-"}, offered: short + " num.partitions=3", want: "num.partitions=3"},
		"shorter, mirrored":      {cluster: cluster{"a", long, "-", ""}, offered: short, want: long},
		"shorter, all set":       {cluster: cluster{"a", long, "retention.ms=5", "retention.ms=7"}, offered: short, want: short},
		"compaction":             {cluster: cluster{mirrored: "-"}, offered: "log.cleanup.policy=compact"},
		"offsets of local topic": {cluster: cluster{local: "-"}, offered: "offsets.retention.minutes=1"},
		"limit, local topic":     {cluster: cluster{local: "-"}, offered: large},
		"limit, mirrored":        {cluster: cluster{mirrored: "-"}, offered: large, want: large},
		"possibly lost":          {cluster: cluster{"a", large, "-", ""}, want: large},
		"removed, all set":       {cluster: cluster{"a", large, "max.message.bytes=1048588", ""}},
		"excluded":               {offered: short, excluded: "retention.ms"},
		"unused other source":    {cluster: cluster{"b", "num.partitions=3", "-", ""}, offered: large, want: large},
		"promoted other source":  {cluster: cluster{"b", long, "", "-"}, offered: unlimited, want: long},
	} {
		offer := Offer{Mirror: "m", ClusterID: "a", Values: pairs(c.offered), Excluded: []string{c.excluded}, Node: config.Default()}
		if got := Next(c.image(t), offer).Configs; !maps.Equal(got, pairs(c.want)) {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestASecondSourceIsNotInherited(t *testing.T) {
	image := cluster{from: "a", inherited: "num.partitions=3"}.image(t)
	offer := Offer{Mirror: "other", ClusterID: "b", Values: pairs("num.partitions=5"), Node: config.Default()}
	if next := Next(image, offer); !next.Equal(image.Inherited()) || DefaultsOf(image, "b").Inherited {
		t.Errorf("got %+v", next)
	}
	if d := DefaultsOf(image, "a"); !d.Inherited || d.Complete {
		t.Errorf("before node 1 has reported its defaults: %+v", d)
	}
}

func TestEveryInheritedSettingHasAKeyHere(t *testing.T) {
	known, seen := map[string]bool{}, map[string]bool{}
	for _, k := range config.Reference() {
		known[k.Name] = !k.Topic
	}
	for _, e := range config.Default().DescribeBroker() {
		known[e.Name] = true
	}
	for _, g := range Groups {
		for _, key := range g.Keys {
			if seen[key] || g.Class == Inherited && !known[key] {
				t.Errorf("%s is listed twice, or a node does not have it", key)
			}
			seen[key] = true
		}
	}
}

func TestTheManualHasTheTable(t *testing.T) {
	const heading = "| Class | What | Settings |\n|---|---|---|\n"
	var table strings.Builder
	for _, g := range Groups {
		if g.Class == Irrelevant {
			continue
		}
		keys := strings.ReplaceAll("`"+strings.Join(g.Keys, "`, `")+"`", ".`", ".*`")
		fmt.Fprintf(&table, "| %s | %s | %s |\n", g.Class, g.About, keys)
	}
	path := filepath.Join("..", "..", "..", "..", "docs", "standby.md")
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text, rows, _ := strings.Cut(string(page), heading)
	if os.Getenv("TIDEMARK_UPDATE_DOCS") != "" {
		if err := os.WriteFile(path, []byte(text+heading+table.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if rows != table.String() {
		t.Errorf("%s is out of date; run this test with TIDEMARK_UPDATE_DOCS=1", path)
	}
}
