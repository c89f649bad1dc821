package host

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestALastingFaultIsLoggedEveryHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHealthBook(t.Context())
		h.Failed(SyncGroups, errors.New("down"))
		for hour := range 24 {
			<-time.After(time.Hour)
			if due, again := h.IsToldAgain(SyncGroups), h.IsToldAgain(SyncGroups); !due || again {
				t.Fatalf("hour %d: due %t, and again %t", hour, due, again)
			}
		}
	})
}
