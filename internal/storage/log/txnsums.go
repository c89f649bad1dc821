package log

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// txnSumsFile has the checksums that Kafka's format of a .txnindex has no room for. A log reads its transaction indexes
// only when it is opened, and rebuilds one that does not match. The next flush syncs the file. A torn one is
// ignored, and an outdated one only costs a rebuild.
const txnSumsFile = "txnindex-checksums"

// txnSum is the checksum of the first Count entries of a segment's transaction index.
type txnSum struct {
	Base       types.Offset
	Count, CRC uint32
}

// sumAborted brings the segment's checksum up to date.
func (s *segment) sumAborted() txnSum {
	sum := &s.txnSum
	if int(sum.Count) > len(s.aborted) {
		*sum = txnSum{}
	}
	if added := s.aborted[sum.Count:]; len(added) > 0 {
		*sum = txnSum{Base: s.base, Count: uint32(len(s.aborted)),
			CRC: crc32.Update(sum.CRC, crc32.IEEETable, encodeAborted(nil, added))}
	}
	return *sum
}

// txnSumKeeper writes and checks the checksums of one log.
type txnSumKeeper struct{ log *Log }

// save writes the checksums if they have changed.
func (k txnSumKeeper) save() error {
	l := k.log
	var sums []txnSum
	for _, s := range l.segs {
		if len(s.aborted) > 0 {
			sums = append(sums, s.sumAborted())
		}
	}
	if slices.Equal(sums, l.txnSums) {
		return nil
	}
	b, err := binary.Append(nil, binary.BigEndian, sums)
	if err == nil {
		err = writeFile(l.fs, join(l.dir, txnSumsFile), binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
	}
	if err != nil {
		return err
	}
	l.txnSums, l.folderChanged = sums, true
	if !slices.Contains(l.unsyncedSnapshots, txnSumsFile) {
		l.unsyncedSnapshots = append(l.unsyncedSnapshots, txnSumsFile)
	}
	return nil
}

// load takes the sorted names of the log's files.
func (k txnSumKeeper) load(names []string) error {
	l := k.log
	if !slices.Contains(names, txnSumsFile) {
		return nil
	}
	b, err := vfs.ReadFile(l.fs, join(l.dir, txnSumsFile), 1<<31-1)
	end := len(b) - crc32.Size
	if err != nil || end < 0 || !bytes.Equal(b[end:], binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(b[:end]))) {
		return err
	}
	l.txnSums = make([]txnSum, end/binary.Size(txnSum{}))
	_, err = binary.Decode(b[:end], binary.BigEndian, l.txnSums)
	return err
}

// loadAborted reads a segment's transaction index, and returns a CorruptError if it differs from its checksum.
func (k txnSumKeeper) loadAborted(s *segment, end types.Offset) ([]txn.Aborted, error) {
	l := k.log
	aborted, err := loadAborted(l.fs, s.path(txnSuffix), end)
	i, hasSum := slices.BinarySearchFunc(l.txnSums, s.base, func(sum txnSum, base types.Offset) int { return cmp.Compare(sum.Base, base) })
	if err != nil || !hasSum {
		return aborted, err
	}
	if sum := l.txnSums[i]; len(aborted) < int(sum.Count) || crc32.ChecksumIEEE(encodeAborted(nil, aborted[:sum.Count])) != sum.CRC {
		return nil, &CorruptError{File: s.path(txnSuffix), Reason: "its checksum does not match"}
	}
	return aborted, nil
}
