package salts

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/source"
)

func users(n int) map[meta.ScramID]meta.Revision {
	wanted := map[meta.ScramID]meta.Revision{}
	for i := range n {
		wanted[meta.ScramID{User: fmt.Sprint(i)}] = 1
	}
	return wanted
}

func broker(asked *atomic.Int32, rejects func(user string) bool) source.SaltBroker {
	return source.SaltBroker{Salt: func(_ context.Context, user, _ string) ([]byte, error) {
		asked.Add(1)
		if rejects(user) {
			return nil, &source.Error{Kind: source.ErrAuth}
		}
		return []byte(user), nil
	}}
}

func TestRoundsTakeTurns(t *testing.T) {
	var (
		r      Reader
		asked  atomic.Int32
		result Result
	)
	wanted, b := users(3*PerRound), broker(&asked, func(string) bool { return false })
	for revision := range meta.Revision(6) {
		result = r.Read(t.Context(), b, wanted, revision+1)
	}
	var newest meta.ScramID
	for id, reading := range result.Readings {
		if reading.Revision < 4 {
			t.Errorf("%s was last read at revision %d", id.User, reading.Revision)
		}
		if reading.Revision == 6 {
			newest = id
		}
	}
	wanted[newest] = 7
	if got := r.Read(t.Context(), b, wanted, 7).Readings[newest]; got.Revision != 7 || asked.Load() != 7*PerRound {
		t.Errorf("a password that was just set has %+v, after %d requests", got, asked.Load())
	}
}

func TestRejectionsAreRare(t *testing.T) {
	f := func(rejects func(string) bool, wantFailed int, wantRejectionsMax int32) {
		synctest.Test(t, func(t *testing.T) {
			var (
				r                 Reader
				asked, rejections atomic.Int32
				result            Result
			)
			b := broker(&asked, func(user string) bool { return rejects(user) && rejections.Add(1) > 0 })
			ticker := time.NewTicker(10 * time.Second)
			defer ticker.Stop()
			for range 3 * 360 {
				result = r.Read(t.Context(), b, users(100), 1)
				<-ticker.C
			}
			if len(result.Failed) != wantFailed || rejections.Load() > wantRejectionsMax {
				t.Errorf("%d users are unread, after %d rejections in three hours", len(result.Failed), rejections.Load())
			}
		})
	}
	f(func(string) bool { return true }, 100, rejectionsMax+2)
	f(func(user string) bool { return user == "7" }, 1, 3)
}

func TestOnlyUnreadSaltsAndLastingFailuresAreReported(t *testing.T) {
	var r Reader
	var failure error
	b := source.SaltBroker{Salt: func(context.Context, string, string) ([]byte, error) { return []byte("salt"), failure }}
	f := func(err error, wantFailed int) {
		t.Helper()
		failure = err
		if got := len(r.Read(t.Context(), b, users(PerRound+7), 1).Failed); got != wantFailed {
			t.Errorf("%d credentials are reported, want %d", got, wantFailed)
		}
	}
	f(nil, 7)
	f(nil, 0)
	f(source.ErrUnreachable, 0)
	f(source.ErrUnreachable, 0)
	f(source.ErrUnreachable, 3)
	f(nil, 0)
}
