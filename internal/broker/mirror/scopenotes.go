package mirror

import (
	"errors"
	"fmt"
	"time"

	"tidemark/internal/broker/mirror/inspect"
	"tidemark/internal/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/source"
)

const (
	syncInspect     = "inspection"
	inspectInterval = time.Minute
)

// inspectLoop inspects the source periodically, and when a check asks for it.
func (r *run) inspectLoop(client inspect.Client) {
	for wait, fails := securityPatience, 0; r.ctx.Err() == nil; {
		_, _ = clock.Wait(r.ctx, wait, r.inspectDue) // the loop checks the context
		if down, met := r.health.last(syncMetadata); !met || down != "" || !r.isRunning() {
			wait = securityPatience
			continue
		}
		notes, err := inspect.Source(r.ctx, client, inspect.Scope{Topics: r.record.Load().Topics, Includes: r.filter.Load().topic}, r.m.o.Config)
		if err != nil {
			fails++
			wait = r.backoff(fails) + securityPatience
			r.noteFault(syncInspect, err)
			continue
		}
		wait, fails = inspectInterval, 0
		r.health.note(syncInspect, notes)
		r.health.ok(syncInspect)
	}
}

// scopeNotes reports how many of the source's topics are visible, and which are left out.
func scopeNotes(mirror string, md *source.Metadata, f *filter) []verdict.Note {
	var filtered, unlisted []string
	visible := 0
	for _, t := range md.Topics {
		if t.Internal || isBrokersOwn(t.Name) {
			continue
		}
		visible++
		if !f.topic(t.Name) {
			filtered = append(filtered, t.Name)
		} else if t.Code != 0 || len(t.Partitions) == 0 {
			unlisted = append(unlisted, t.Name)
		}
	}
	notes := []verdict.Note{{Area: verdict.Topics, Level: verdict.Pass, Detail: verdict.Count(visible, "topic") + " visible at the source"}}
	if visible == 0 {
		notes[0].Level = verdict.Warn
	}
	if len(filtered) > 0 {
		notes[0].Level, notes[0].Kind, notes[0].Fix = verdict.Warn, verdict.Chosen, "tidemark mirror alter "+mirror+" --topics RE --exclude RE"
		notes[0].Detail += "; left out by the mirror's filter: " + verdict.Names(filtered)
	}
	if len(unlisted) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Kind: verdict.Unproven, Detail: "the source lists no partitions for " + verdict.Names(unlisted)})
	}
	return notes
}

// missingTopics reports the topics in scope that could not be created or extended here.
func (r *run) missingTopics(image *meta.Image) (notes []verdict.Note) {
	var denied, others []string
	var cause error
	for _, f := range r.currentFaults(image) {
		if errors.Is(f.err, configsDenied(errcode.TopicAuthorizationFailed)) {
			denied = append(denied, f.topic)
		} else if others = append(others, f.topic); cause == nil {
			cause = f.err
		}
	}
	if len(denied) > 0 {
		cfg, on := r.client.Config(), "*"
		if len(denied) == 1 {
			on = denied[0]
		}
		fix := cfg.GrantCommand("DescribeConfigs", source.TopicResource(on))
		notes = append(notes,
			verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Detail: verdict.Names(denied) + ": not mirrored: the source denies reading the topic's configs", Fix: fix},
			verdict.Note{Area: verdict.Permissions, Level: verdict.Fail, Detail: fmt.Sprintf("%s needs DESCRIBE_CONFIGS on %s", cfg.Principal(), verdict.Names(denied)), Fix: fix})
	}
	if len(others) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Detail: verdict.Names(others) + ": not mirrored: " + verdict.Brief(cause.Error()), Fix: "tidemark mirror describe " + r.name})
	}
	return notes
}
