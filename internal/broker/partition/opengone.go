package partition

import (
	"path/filepath"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/storage/log"
)

// tellGone says that a partition begins empty whose records were here: the checkpoint
// file has a high watermark of it, and its folder was lost while the node was stopped.
func (p *Partition) tellGone(rec *meta.PartitionRecord) {
	high := p.dir.Checkpoints.Get(p.tp).HighWatermark
	me := p.env.nodeID
	had := rec.InISR(me) || slices.Contains(rec.ELRIDs(), me)
	if high <= 0 || !p.dir.WasClean() && (rec.LeaderEpoch <= 0 || !had) {
		return // after a crash the file may speak of a deleted topic of this name
	}
	p.env.logger.Error("the partition's directory is missing, so this replica starts empty; if it was moved, stop the node and restore it",
		"partition", p.tp.String(), "dir", p.dir.Path, "highWatermark", int64(high))
}

// wrongID is the error for a folder whose partition.metadata names another topic
// although its timelines begin as the record's do: the file is damaged, and the
// folder is no older topic's, to be deleted. Else it is nil.
func (p *Partition) wrongID(rec *meta.PartitionRecord) error {
	folder := filepath.Join(p.dir.Path, p.tp.String())
	text, err := p.dir.Journal.Read(p.dir.FS, folder, log.TimelineFile)
	if err != nil || len(rec.Timelines) == 0 {
		return nil
	}
	c, err := timeline.ParseCheckpoint(text)
	if err != nil || len(c.List) == 0 || c.List[0] != rec.Timelines[0] {
		return nil
	}
	return &log.CorruptError{File: filepath.Join(folder, log.PartitionMetadataFile), Pos: -1,
		Reason: "it names another topic, and the timelines in the directory are this one's: write topic_id: " + p.id.String() + " into it again"}
}
