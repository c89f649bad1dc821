package clustercmd

import (
	"fmt"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/holdings"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// itemsShown bounds the lines about what a node still has.
const itemsShown = 100

// reportEmptied says whether a broker without partitions may be stopped. It fails if that would lose anything.
func reportEmptied(s cmdenv.Streams, id int32, d console.Decommissioned) error {
	if d.Down {
		fmt.Fprintf(s.Err, "warning: broker %d is not running, so its set-aside copies, vault and history were not examined; "+
			"before you erase its disks, start it and repeat this command\n", id)
	}
	if d.Unexamined != "" {
		return fmt.Errorf("%w: broker %d holds no more partitions, "+
			"but its set-aside copies, vault and history could not be examined (%s); "+
			"repeat this command before you stop it", cmdenv.ErrUnmet, id, d.Unexamined)
	}
	if len(d.OnlyHere) == 0 {
		fmt.Fprintf(s.Out, "broker %d holds no more partitions: stop it, remove it from the metadata quorum if it is a member "+
			"(tidemark cluster remove), and run tidemark cluster forget %d\n", id, id)
		return nil
	}
	fmt.Fprintf(s.Out, "broker %d holds no more partitions, but no remaining node has:\n", id)
	var last types.Millis
	permanent := false
	for i, item := range d.OnlyHere {
		last = max(last, item.Until)
		permanent = permanent || item.Until == 0
		if i < itemsShown {
			fmt.Fprintf(s.Out, "  %s\n", describeItem(item))
		}
	}
	if more := len(d.OnlyHere) - itemsShown; more > 0 {
		fmt.Fprintf(s.Out, "  and %d more\n", more)
	}
	until := utc(last)
	if permanent {
		until = "you have restored, exported or dropped what does not expire"
	}
	return fmt.Errorf("%w: keep broker %d running until %s, and then repeat this command; see Remove a node in docs/cluster.md",
		cmdenv.ErrUnmet, id, until)
}

func describeItem(item holdings.Item) string {
	what, records := "the older history of mirror "+item.Mirror, phrase.Count(item.Records, "record")
	switch item.Kind {
	case holdings.SetAside:
		what = fmt.Sprintf("the copy of the deleted topic %s of mirror %s (%s)", item.Name, item.Mirror, records)
	case holdings.Vault:
		what = fmt.Sprintf("vault entry %s (%s)", item.Name, records)
	}
	if item.Until == 0 {
		return what + ", which does not expire"
	}
	return what + ", until " + utc(item.Until)
}

func utc(at types.Millis) string { return time.UnixMilli(int64(at)).UTC().Format(time.RFC3339) }
