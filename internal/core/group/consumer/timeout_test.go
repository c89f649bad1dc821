package consumer

import "testing"

func TestAFailedWriteDoesNotShortenTheRebalanceTimeout(t *testing.T) {
	for name, laterJoins := range map[string][]string{"it becomes stable": nil, "it must revoke more": {"m3", "m4"}} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, map[string]int32{"a": 4})
			first := join("m1", "a")
			first.RebalanceTimeout = 100
			joined, _ := b.beat(first)
			b.beat(join("m2", "a"))
			told, _ := b.beat(at("m1", joined.Epoch))
			for _, id := range laterJoins {
				b.beat(join(id, "a"))
			}
			if _, refusal := b.g.Heartbeat(b.env(), at("m1", joined.Epoch).owning(told.Assignment...)); refusal != nil {
				t.Fatal(refusal)
			}
			b.g.Drop()
			b.g.Postpone(b.now, b.now+10)

			b.now += 99
			if expired := b.g.Expire(b.env()); len(expired) != 0 {
				t.Fatalf("removed before the timeout: %v", expired)
			}
			b.now++
			if expired := b.g.Expire(b.env()); len(expired) != 1 {
				t.Errorf("removed at the timeout: %v", expired)
			}
		})
	}
}
