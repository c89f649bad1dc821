package health

import (
	"fmt"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

// databaseWarnPercent is the share of its quota from which the metadata database is a warning.
const databaseWarnPercent = 70

// Quorum is a node's view of the metadata store.
type Quorum struct {
	// Lapsed is set if the node could not renew its registration. The rest is zero unless it is a member of the embedded store.
	Lapsed    bool
	HasLeader bool
	Voters    int
	// Down are the member ids of the voters whose nodes are not registered.
	Down            []string
	Bytes, MaxBytes int64
}

func (q Quorum) notes(node types.BrokerID) (notes []verdict.Note) {
	say := func(level verdict.Level, fix, format string, args ...any) {
		notes = append(notes, verdict.Note{Area: verdict.Quorum, Level: level, Fix: fix, Detail: fmt.Sprintf(format, args...)})
	}
	switch spare := q.Voters - len(q.Down) - (q.Voters/2 + 1); {
	case q.Lapsed:
		say(verdict.Fail, "start the other voters, or see Recover from quorum loss in docs/cluster.md",
			"node %d cannot reach a majority of the metadata store, which a failover needs", node)
	case q.Voters == 0:
		say(verdict.Pass, "", "the metadata store renews the nodes' registrations")
	case !q.HasLeader:
		say(verdict.Warn, "tidemark cluster status", "node %d knows no leader of the metadata quorum", node)
	case len(q.Down) > 0:
		say(verdict.Warn, "start their nodes, or run `tidemark cluster remove MEMBER` for each that is gone",
			"the quorum of %s can lose %d more, because these members are down: %s",
			phrase.Count(q.Voters, "voter"), max(spare, 0), phrase.Names(q.Down))
	default:
		say(verdict.Pass, "", "%s running", phrase.Count(q.Voters, "voter"))
	}
	return append(notes, sizeNotes(fmt.Sprint("node ", node), q.Bytes, q.MaxBytes)...)
}

func sizeNotes(owner string, size, quota int64) []verdict.Note {
	if quota == 0 || size*100 < quota*databaseWarnPercent {
		return nil
	}
	level := verdict.Warn
	if size >= quota {
		level = verdict.Fail
	}
	return []verdict.Note{{Area: verdict.Quorum, Level: level, Fix: "see Metadata store size in docs/cluster.md",
		Detail: fmt.Sprintf("the metadata database of %s takes %d of %d MiB", owner, size>>20, quota>>20)}}
}
