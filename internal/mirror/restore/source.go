package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

var opSource = newOperation[sourceRequest, sourceState]("history-source", peer.OperationTimeout)

type sourceRequest struct {
	At types.Millis `json:"at"`
	// Subject is what must be current. Whole asks for more than the times.
	Subject history.Subject `json:"subject"`
	Whole   bool            `json:"whole"`
}

// sourceState is what a node had recorded of the source. Every node records all of it.
type sourceState struct {
	// Changed is 0 if the node has no record of that time.
	Changed types.Millis `json:"changed"`
	// Read is when the subject had last been read. It is earlier than Changed only if Stale is set.
	Read      types.Millis                   `json:"read"`
	Stale     bool                           `json:"stale,omitempty"`
	Topics    []history.Topic                `json:"topics,omitempty"`
	Originals map[string]*history.Original   `json:"originals,omitempty"`
	Offsets   map[string][]status.PastOffset `json:"offsets,omitempty"`
	ACLs      []acl.Binding                  `json:"acls,omitempty"`
	ACLsKnown bool                           `json:"aclsKnown,omitempty"`
}

func (s *Service) sourceHere(_ context.Context, mirror string, r sourceRequest) (sourceState, error) {
	past, err := s.d.History.At(mirror, r.At)
	if errors.Is(err, history.ErrNoHistory) {
		return sourceState{}, nil
	} else if err != nil {
		return sourceState{}, err
	}
	state := sourceState{Changed: past.Changed}
	if state.Read, state.Stale = past.Stale(r.Subject); !state.Stale {
		state.Read = past.Changed
	}
	if !r.Whole {
		return state, nil
	}
	state.Topics, state.Originals = past.Topics(), map[string]*history.Original{}
	for _, t := range state.Topics {
		if original := past.Original(t.ID); original != nil {
			state.Originals[t.Name] = original
		}
	}
	state.Offsets = offsetsOf(past, state.Topics)
	state.ACLs, state.ACLsKnown = past.ACLs()
	return state, nil
}

// offsetsOf returns each group's offsets, in order. For a minute after a topic is recreated, a group
// can have offsets in both incarnations. Those of the one that was being mirrored count then.
func offsetsOf(past *history.Past, topics []history.Topic) map[string][]status.PastOffset {
	mirrored := map[string]history.Topic{}
	for _, t := range topics {
		mirrored[t.Name] = t
	}
	rank := func(o status.PastOffset) int {
		if mirrored[o.Topic].HasOffsetsOf(o.TopicID) {
			return 0
		}
		return 1
	}
	offsets := map[string][]status.PastOffset{}
	past.EachOffset(func(group string, p history.Position, o history.Offset) {
		offsets[group] = append(offsets[group], status.PastOffset{Topic: p.Topic, Partition: p.Partition, TopicID: p.TopicID, Offset: o.Offset, Metadata: o.Metadata})
	})
	for group, list := range offsets {
		slices.SortFunc(list, func(a, b status.PastOffset) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(rank(a), rank(b)))
		})
		offsets[group] = slices.CompactFunc(list, func(a, b status.PastOffset) bool { return a.Topic == b.Topic && a.Partition == b.Partition })
	}
	return offsets
}

// sourceAt reads the state from the node that had read the subject last, so not from one that was down or cut off.
func (s *Service) sourceAt(ctx context.Context, mirror string, at types.Millis, subject history.Subject) (sourceState, error) {
	nodes, missing := opSource.askAll(ctx, s, mirror, sourceRequest{At: at, Subject: subject})
	slices.SortFunc(nodes, func(a, b response[sourceState]) int { return cmp.Compare(b.Body.Read, a.Body.Read) })
	for _, n := range nodes {
		if n.Body.Changed == 0 {
			continue
		}
		whole, err := opSource.Ask(ctx, s.d.Peers, []types.BrokerID{n.Node}, mirror, sourceRequest{At: at, Subject: subject, Whole: true})
		if missing = errors.Join(missing, err); err == nil && len(whole[0].Body.Topics) > 0 {
			return whole[0].Body, nil
		}
	}
	err := fmt.Errorf("mirror %s was not mirroring any topic at %s, or no node has its history of that time: %w", mirror, status.TimeText(at), status.ErrState)
	return sourceState{}, outOfReach{error: errors.Join(err, missing)}
}

// stateAt resolves a time for some topics, and reads the source's state then.
func (s *Service) stateAt(ctx context.Context, mirror, text string, topics []string, subject history.Subject) (all survey, at types.Millis, state sourceState, err error) {
	if all, err = s.survey(ctx, mirror); err == nil {
		at, err = all.resolve(text, topics)
	}
	if err == nil {
		state, err = s.sourceAt(ctx, mirror, at, subject)
	}
	return all, at, state, err
}

// OffsetsAt returns the time that text names, and each group's offsets at the source then.
func (s *Service) OffsetsAt(
	ctx context.Context, mirror, text, archive string,
) (types.Millis, map[string][]status.PastOffset, error) {
	at, state, err := s.subjectAt(ctx, mirror, status.RestoreRequest{At: text, Archive: archive}, history.Groups)
	if err == nil && state.Stale {
		err = fmt.Errorf("%s: %w", state.staleness("group offsets"), status.ErrState)
	}
	return at, state.Offsets, err
}

// ACLsAt returns the time that text names, and the source's ACLs then.
func (s *Service) ACLsAt(ctx context.Context, mirror, text, archive string) (types.Millis, []acl.Binding, error) {
	at, state, err := s.subjectAt(ctx, mirror, status.RestoreRequest{At: text, Archive: archive}, history.ACLs)
	switch {
	case err != nil:
	case !state.ACLsKnown:
		err = fmt.Errorf("mirror %s had not read the source's ACLs at %s: %w", mirror, status.TimeText(at), status.ErrState)
	case state.Stale:
		err = fmt.Errorf("%s: %w", state.staleness("ACLs"), status.ErrState)
	}
	return at, state.ACLs, err
}

func (state sourceState) staleness(subject string) string {
	if state.Read == 0 {
		return fmt.Sprintf("the source's %s had not been read at that time", subject)
	}
	return fmt.Sprintf("at that time the source's %s had not been read since %s, which is the last time to restore them to", subject, status.TimeText(state.Read))
}
