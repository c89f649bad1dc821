package copier

import (
	"fmt"
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// syncReads holds the notes on reads that the source denies or throttles. It is listed only while there are some.
const syncReads = "reads"

// rejected is the event for an error code that the source returned for the partition.
func (c *Copier) rejected(t core.Ticket, code source.Code) core.SourceFailed {
	detail := "the source returned " + code.String()
	if code == source.CodeTopicAuthorizationFailed {
		detail = c.readDenied()
	}
	return core.SourceFailed{Ticket: t, Reason: reasonOfCode(code), Detail: detail}
}

func (c *Copier) readDenied() string {
	cfg := c.link.Client.Config()
	return fmt.Sprintf("%s lacks READ on topic %s. Grant it with: %s", cfg.Principal(), c.tp.Topic, cfg.GrantCommand("Read", source.TopicResource(c.tp.Topic)))
}

// noteBlockedReads sums up the partitions led here that the source denies or throttles.
func (set *Set) noteBlockedReads() {
	var denied, throttled []string
	for _, c := range set.All() {
		switch s := c.status.Load(); {
		case s == nil:
		case s.Reason == core.SourceThrottled:
			throttled = append(throttled, c.tp.String())
		case s.Reason == core.SourceAuth && s.Detail == c.readDenied():
			denied = append(denied, c.tp.Topic)
		}
	}
	if len(denied)+len(throttled) == 0 {
		set.link.Health.Forget(syncReads)
		return
	}
	cfg := set.link.Client.Config()
	var notes []verdict.Note
	if denied = slices.Compact(denied); len(denied) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Permissions, Level: verdict.Fail,
			Detail: fmt.Sprintf("%s lacks READ on %s: %s", cfg.Principal(), phrase.Count(len(denied), "topic"), phrase.Names(denied)),
			Fix:    cfg.GrantCommand("Read", source.Denied("topic", denied))})
	}
	if len(throttled) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Data, Level: verdict.Warn,
			Detail: "a client quota at the source is throttling " + phrase.Names(throttled),
			Fix:    fmt.Sprintf("raise consumer_byte_rate or request_percentage for %s or client id %s with kafka-configs.sh", cfg.Principal(), cfg.ClientID)})
	}
	set.link.Health.Note(syncReads, notes)
}
