package metasync

import (
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/mirrorconfig"
)

// fencedNotes reports the source's topics that have a size limit which this mirror has not set as its fence.
func (syncer *Syncer) fencedNotes(fenced []string) []verdict.Note {
	e, exists := syncer.link.Node.Image().Mirror(syncer.link.Name)
	if !exists {
		return nil
	}
	own := e.Record.SourceFence.LimitedNames()
	fenced = slices.DeleteFunc(fenced, func(name string) bool {
		_, isOwn := slices.BinarySearch(own, name)
		return isOwn
	})
	if len(fenced) == 0 {
		return nil
	}
	cause := "a fence's max.message.bytes=" + writeback.FrozenBytes
	fix := "if the source is to be the primary, reset max.message.bytes and compression.type on these topics"
	if restore := e.Record.SourceRestore; restore != nil && !restore.Active() {
		cause = "a restore's temporary max.message.bytes"
		fix = "tidemark mirror restore " + e.ID + " --to-source --finish" + mirrorconfig.AdminOption(mirrorconfig.IsSecured(e.Record))
		for _, name := range fenced {
			fix += " --topic=" + name
		}
	}
	return []verdict.Note{{Area: verdict.Producers, Level: verdict.Fail, Fix: fix,
		Detail: phrase.Names(fenced) + ": the source rejects every write, because " + cause + " is in force"}}
}
