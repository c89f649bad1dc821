package briefing

import (
	"fmt"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
)

// Cost states in full what a plan takes, or returns "" if it writes nothing. The headline has the short form.
func Cost(c outcome.Cost) string {
	if !isCostly(c) {
		return ""
	}
	text := "It takes " + duration(c) + " and " + diskSpace(c)
	if c.Padding > 0 {
		text += fmt.Sprintf(", including %d empty records that raise the log starts and are deleted as they are written",
			c.Padding)
	}
	if c.Endless {
		text += ". That is without new writes; at their present rate it NEVER ENDS"
	}
	return text + "."
}

func isCostly(c outcome.Cost) bool { return c.Padding > 0 || c.DiskBytes > 0 }

func duration(c outcome.Cost) string {
	return fmt.Sprint("about ", max(time.Second, (time.Duration(c.Ms)*time.Millisecond).Round(time.Second)))
}

func diskSpace(c outcome.Cost) string {
	return "needs " + phrase.Bytes(c.DiskBytes) + " of disk space at Kafka"
}
