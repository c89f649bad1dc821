package status

import (
	"fmt"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

// ReturnBacklog is what a return or a restore has left to copy. Its rates are those of the last 20 to 40 seconds.
type ReturnBacklog struct {
	Bytes          int64 `json:"bytes"`
	BytesPerSecond int64 `json:"bytesPerSecond"`
	// LeftMs is the time until the copy has caught up with the applications. It is -1 unless the backlog is shrinking.
	LeftMs types.Millis `json:"leftMs"`
	// Statement has the figures as text.
	Statement string `json:"statement"`
}

// Describe returns the figures as text.
func (b ReturnBacklog) Describe() string {
	text := fmt.Sprintf("%s left at %s/s", phrase.Bytes(b.Bytes), phrase.Bytes(b.BytesPerSecond))
	switch {
	case b.LeftMs == UnknownMs:
		return text + ", time unknown"
	case b.LeftMs == 0:
		return text
	}
	return text + ", about " + phrase.Span(max(b.LeftMs, 10_000))
}

// Progress returns the state of the copy as text.
func (st ReturnStatus) Progress() string {
	text := fmt.Sprintf("%d of %d offsets copied, %d verified", st.Copied, st.Total, st.Verified)
	if st.Backlog != nil {
		text += "; " + st.Backlog.Statement
	}
	return text
}
