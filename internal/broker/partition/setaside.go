package partition

import (
	"errors"
	"io/fs"

	"tidemark/internal/core/meta"
)

// endPartition ends a replica that the metadata no longer has. Its data is deleted only if the
// removal is confirmed, because a rollback of the store looks the same.
func (set *Set) endPartition(id meta.PartitionID, confirmed bool) {
	if confirmed {
		set.dropPartition(id)
		return
	}
	p, held := set.Lookup(id.Topic, id.Number)
	if !held {
		return
	}
	set.partitions.Delete(id)
	set.tell(p, p.setAside)
}

// setAside closes the log and keeps its directory as a stray.
func (p *Partition) setAside() {
	if p.deleted {
		return
	}
	p.endFlush()
	p.unfollow()
	l := p.log
	p.log = nil
	p.delete() // without a log, it touches no file
	if l != nil {
		p.dir.Checkpoints.Detach(p.tp)
		if err := l.Close(); err != nil {
			p.env.logger.Error("cannot flush a log that is set aside", "partition", p.tp.String(), "err", err)
		}
		if p.history != nil {
			p.history.Detach()
		}
	}
	to, err := p.dir.Keep(p.tp)
	switch {
	case err == nil:
		p.env.logger.Warn("a replica is missing from the reloaded metadata, and this node did not see its removal; "+
			"its directory is kept, so remove it if the partition was deleted or moved", "partition", p.tp.String(), "to", to)
	case !errors.Is(err, fs.ErrNotExist):
		p.env.logger.Error("cannot set a partition's directory aside", "partition", p.tp.String(), "err", err)
		p.dir.Fail(err)
	}
}

// setAsideIfUnopenable keeps the directory of a removed replica as a stray if its log could not be opened. Nothing proves
// whose records it has, and it would keep a new topic of that name offline too.
func (p *Partition) setAsideIfUnopenable() {
	if p.log != nil || p.offline == nil || p.deleted || p.dir == nil || p.dir.Failure() != nil {
		return
	}
	to, err := p.dir.Keep(p.tp)
	switch {
	case err == nil:
		p.env.logger.Warn("a removed replica could not be opened; its directory is kept, so delete it if it is not needed",
			"partition", p.tp.String(), "to", to)
	case !errors.Is(err, fs.ErrNotExist):
		p.env.logger.Error("cannot set a partition's directory aside", "partition", p.tp.String(), "err", err)
	}
}
