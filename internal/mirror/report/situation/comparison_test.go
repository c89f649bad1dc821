package situation

import (
	"strings"
	"testing"

	"tidemark/internal/mirror/status"
)

// The count of an entry's compared records can include some that no longer wait.
func TestOneEntrysComparisonDoesNotCoverAnother(t *testing.T) {
	entry := func(id string) status.ReviewEntry {
		tail := status.SavedTail{Entry: id, Topic: "orders", Records: 2}
		return status.ReviewEntry{SavedTail: tail, Reason: "undelivered"}
	}
	st := &status.ReturnStatus{}
	st.Review = NewReview(st, status.Review{Entries: []status.ReviewEntry{entry("read"), entry("unread")}}, nil)
	AddComparisons(st, map[string]status.Comparison{"read": {Compared: 4, Present: 2}}, nil)
	if got := st.Review.Topics[0].Summary; !strings.Contains(got, "2 could not be compared") {
		t.Error(got)
	}
}
