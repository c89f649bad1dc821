package log

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

func TestADamagedTransactionIndexIsRebuiltBeforeAnyRead(t *testing.T) {
	original, _ := closedStory(t)
	abortedIn := func(disk *vfs.Mem, clean bool) (all []string) {
		l, _ := reopened(t, disk, clean, 40)
		defer l.CloseUnclean()
		for o := range types.Offset(40) {
			all = append(all, fmt.Sprint(l.AbortedTxns(o, o+1)))
		}
		return all
	}
	want, tested := fmt.Sprint(abortedIn(original.CrashClone(vfs.CrashConfig{}), true)), 0
	for _, file := range mustList(t, original) {
		if !strings.HasSuffix(file, txnSuffix) && file != txnSumsFile {
			continue
		}
		tested++
		name := join(testDir, file)
		for bit := -1; bit < 8*len(get(t, original, name)); bit++ {
			for _, clean := range []bool{true, false} {
				disk := original.CrashClone(vfs.CrashConfig{})
				if bit < 0 {
					mustDo(t, disk.Remove(name))
				} else {
					flipInPlace(t, disk, name, bit)
				}
				if got := fmt.Sprint(abortedIn(disk, clean)); got != want {
					t.Fatalf("%s, bit %d, clean %v: the aborted transactions are\n%s, want\n%s", file, bit, clean, got, want)
				}
			}
		}
	}
	if tested < 2 {
		t.Errorf("only %d files were damaged", tested)
	}
}
