package host

import (
	"testing"
	"time"
)

func TestThrottle(t *testing.T) {
	th := NewThrottle(t.Context(), 1000)
	now := th.filledAt
	if d := th.due(now); d != 0 {
		t.Errorf("a full bucket waits %v", d)
	}
	th.Take(3000) // one second's worth is there, two are owed
	if d := th.due(now); d < 1900*time.Millisecond || d > 2100*time.Millisecond {
		t.Errorf("two seconds' worth are owed, waits %v", d)
	}
	if d := th.due(now.Add(time.Second)); d < 900*time.Millisecond || d > 1100*time.Millisecond {
		t.Errorf("one second later it waits %v", d)
	}
	if d := th.due(now.Add(time.Hour)); d != 0 {
		t.Errorf("an hour later it waits %v", d)
	}
	th.Take(1500) // no more than one second's worth was saved up
	if d := th.due(now.Add(time.Hour)); d < 400*time.Millisecond {
		t.Errorf("the bucket held more than a second's worth: waits %v", d)
	}
	th.Set(-1)
	th.Take(1 << 40)
	if d := th.due(now.Add(time.Hour)); d != 0 {
		t.Errorf("without a bound it waits %v", d)
	}
}
