package catalog

import (
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
)

func TestNames(t *testing.T) {
	name := Name{Order: 12, Time: 11, Needs: 3, Node: 2, Stream: "ab", Full: true, Sum: Sum(nil)}
	const text = "manifests/000000000000012-11-3-2-ab-full-e3b0c44298fc1c149afbf4c8996fb924.json.gz"
	if got, ok := ParseName(text); !ok || got != name || name.String() != text {
		t.Errorf("%+v, %s", got, name)
	}
	if order, ok := OrderOf("packs/000000000000012-ab-0.pack"); !ok || order != 12 {
		t.Errorf("order %d", order)
	}
	for _, other := range []string{"", "packs/notes.txt", "packs/12-ab-0.pack", "packs/x-ab-0.pack", text + ".bak", "manifests/a-b-c-d-e-f-g.json.gz"} {
		if _, ok := OrderOf(other); ok {
			t.Errorf("%q would be pruned", other)
		}
	}
	if id := ArchiveID("a/b-c", 7); id != "7-a_b-c" || !IsArchiveID(id) || IsArchiveID("photos") || IsArchiveID("my-photos") {
		t.Error(id)
	}
}

func TestResume(t *testing.T) {
	const never = types.Offset(-1)
	epochs := func(entries ...epoch.Entry) *epoch.History {
		h, err := epoch.FromEntries(entries)
		if err != nil {
			t.Fatal(err)
		}
		return &h
	}
	diverge := func(l *Log) {
		l.Tail.Epoch, l.Epochs = 4, epochs(epoch.Entry{Epoch: 3}, epoch.Entry{Epoch: 4, Start: 15})
	}
	for name, c := range map[string]struct {
		change func(*Position, *Log)
		want   types.Offset
	}{
		"same tail":                        {func(*Position, *Log) {}, 20},
		"compacted, same epoch":            {func(_ *Position, l *Log) { l.Tail.Known = false }, 20},
		"compacted and truncated":          {func(_ *Position, l *Log) { l.Tail.Known, l.Truncated = false, true }, never},
		"other batch in the same epoch":    {func(_ *Position, l *Log) { l.Tail.Sum++ }, never},
		"same epoch on another timeline":   {func(_ *Position, l *Log) { l.Tail.Known, l.Timelines = false, timeline.FreshRoot("b") }, never},
		"unclean election":                 {func(_ *Position, l *Log) { diverge(l) }, 15},
		"unclean election when compacted":  {func(_ *Position, l *Log) { diverge(l); l.Compacted = true }, never},
		"the last epoch is gone":           {func(_ *Position, l *Log) { l.Tail.Epoch, l.Epochs = 4, epochs(epoch.Entry{Epoch: 4}) }, never},
		"shorter log":                      {func(_ *Position, l *Log) { l.Tail.Known, l.End = false, 12 }, 12},
		"everything archived has expired":  {func(_ *Position, l *Log) { l.Tail.Known, l.Start = false, 25 }, 20},
		"checked since":                    {func(p *Position, _ *Log) { p.Unchecked = true }, never},
		"empty, and the log begins sooner": {func(p *Position, l *Log) { p.Start, l.Start = 20, 0 }, never},
	} {
		p := Position{Start: 10, End: 20, Tail: Tail{Timeline: "a", Epoch: 3, Next: 20, CRC: 7}}
		l := Log{Start: 10, End: 30, Epochs: epochs(epoch.Entry{Epoch: 3}), Timelines: timeline.FreshRoot("a"), Tail: types.Tail{Known: true, Next: 20, Epoch: 3, Sum: 7}}
		c.change(&p, &l)
		if got, ok := Resume(p, l); ok != (c.want != never) || ok && got != c.want {
			t.Errorf("%s: %d, %v; want %d", name, got, ok, c.want)
		}
	}
}
