package kafkaadmin

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/types"
)

func TestAGuestRehearsesOnEveryBroker(t *testing.T) {
	for count, want := range map[int]string{1: "[[1]]", 2: "[[1 2]]", 3: "[[1 2 3]]", 4: "[[1 2 3] [4 1 2]]", 6: "[[1 2 3] [4 5 6]]"} {
		if got := fmt.Sprint(covering([]types.BrokerID{1, 2, 3, 4, 5, 6}[:count])); got != want {
			t.Errorf("%d brokers get %s, want %s", count, got, want)
		}
	}
}

func TestOnlyTheTopicOfAGuestsRehearsalLooksLikeOne(t *testing.T) {
	r := GuestRehearsal{ID: "a"}
	longest := r.name(strings.Repeat("x", 249))
	if len(longest) > 249 || !IsGuestRehearsal(longest) || !strings.HasSuffix(longest, r.Ending()) {
		t.Errorf("the name is %s", longest)
	}
	for _, name := range []string{"orders", Rehearsal{ID: "a"}.name("orders"), r.name("orders") + "-copy", "orders-guest12ab"} {
		if IsGuestRehearsal(name) {
			t.Errorf("%s would be deleted", name)
		}
	}
}
