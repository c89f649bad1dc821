package readiness

import (
	"fmt"
	"sync"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive"
)

// failingIntervals is for how many of the archive's intervals uploads may fail before the check does.
const failingIntervals = 3

// Uploads watches one node's uploads to the archive. Without an Uploader it reports nothing.
type Uploads struct {
	Node     types.BrokerID
	Uploader *archive.Uploader
	Interval time.Duration

	mu           sync.Mutex
	failingSince time.Time // zero if the last upload succeeded; guarded by mu
}

// observe returns the error of the last upload, and for how long all uploads have failed.
func (u *Uploads) observe(now time.Time) (cause string, lasted time.Duration) {
	if u.Uploader == nil {
		return "", 0
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	cause = u.Uploader.Status().Error
	if cause == "" {
		u.failingSince = time.Time{}
		return "", 0
	}
	if u.failingSince.IsZero() {
		u.failingSince = now
	}
	return cause, now.Sub(u.failingSince)
}

func (u *Uploads) notes(now time.Time) []verdict.Note {
	cause, lasted := u.observe(now)
	if cause == "" || lasted < failingIntervals*u.Interval {
		return nil
	}
	return []verdict.Note{{Area: verdict.Archive, Level: verdict.Fail, ID: "archive-uploads",
		Detail: fmt.Sprintf("the uploads of node %d have failed for %s: %s", u.Node, lasted.Round(time.Second), phrase.Brief(cause)),
		Fix:    "check archive.url, the node's credentials and the bucket's policy"}}
}
