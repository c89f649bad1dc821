package logcopy

import (
	"tidemark/internal/core/types"
)

// LacksCopiedCommit reports whether Kafka has the local batches of a transaction up to an offset, as a guest leaves them
// after an abort, and lacks the commit that follows here. No coordinator at Kafka knows such a transaction.
func LacksCopiedCommit(kafka, local Log, copied types.Offset) (bool, error) {
	here, err := FindStraddling(local, copied)
	if err != nil || len(here.first) == 0 {
		return false, err
	}
	there, err := FindStraddling(kafka, copied)
	if err != nil {
		return false, err
	}
	s := scan(kafka.below(copied), max(kafka.Start, here.Start()))
	for ; s.batch(); s.pos = s.header.NextOffset() {
		first, isCommittedHere := here.first[s.header.ProducerID]
		_, isCommittedThere := there.first[s.header.ProducerID]
		if isCommittedHere && !isCommittedThere && s.header.BaseOffset >= first {
			return true, nil
		}
	}
	return false, s.err
}
