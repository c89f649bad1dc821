package browse

import (
	"context"
	"fmt"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// Group is a consumer group and its committed offsets.
type Group struct {
	Name    string        `json:"name"`
	Type    string        `json:"type"`
	State   string        `json:"state"`
	Offsets []GroupOffset `json:"offsets"`
}

// GroupOffset is one committed offset.
type GroupOffset struct {
	Topic       string       `json:"topic"`
	Partition   int32        `json:"partition"`
	Offset      types.Offset `json:"offset"`
	CommittedAt types.Millis `json:"committedAt"`
}

// Groups lists the groups that the node coordinates.
func Groups(ctx context.Context, node Node) ([]Group, error) {
	listings, code := node.Groups().List(ctx, nil, nil)
	if code != errcode.None {
		return nil, fmt.Errorf("the groups are %w: %v", ErrUnavailable, code)
	}
	list := make([]Group, 0, len(listings))
	for _, l := range listings {
		offsets, code := node.Groups().Offsets(ctx, l.Group)
		if code != errcode.None {
			return nil, fmt.Errorf("group %q is %w: %v", l.Group, ErrUnavailable, code)
		}
		g := Group{Name: l.Group, Type: l.Type, State: l.State.String(), Offsets: []GroupOffset{}}
		for _, o := range offsets {
			if o.Offset >= 0 {
				g.Offsets = append(g.Offsets, GroupOffset{Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, CommittedAt: o.CommittedAt})
			}
		}
		list = append(list, g)
	}
	return list, nil
}
