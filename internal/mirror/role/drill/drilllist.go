package drill

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Drills lists the forks that are there, are being made, or are being deleted, and which
// partitions of those that are there can't be used.
func (svc *Service) Drills(ctx context.Context) ([]status.Drill, error) {
	image := svc.env.Node.Image()
	list := drillsOf(image)
	svc.addOffline(ctx, image, list)
	return list, nil
}

func drillsOf(image *meta.Image) []status.Drill {
	list := []status.Drill{}
	for e := range image.Drills() {
		if e.Record.IsRestore() {
			continue
		}
		d := status.Drill{Drill: e.ID, Mirror: e.Record.Mirror, At: e.Record.At, State: e.Record.State, Topics: []string{}}
		for t := range image.DrillTopics(e.Record.Mark()) {
			d.Topics = append(d.Topics, t.Record.Name)
			d.Partitions += int(t.Record.Partitions)
		}
		slices.Sort(d.Topics)
		list = append(list, d)
	}
	return list
}

// offlineShown bounds how many partitions of a drill are named that can't be used.
const offlineShown = 5

// addOffline asks the leaders of ready drills' partitions whether they can be used, and
// adds those that can't. A record that says ready knows nothing of it: a fork's folder may be
// lost, or its disk, long after it was made.
func (svc *Service) addOffline(ctx context.Context, image *meta.Image, list []status.Drill) {
	of := map[string]*status.Drill{}
	for i := range list {
		for _, topic := range list[i].Topics {
			if list[i].State == meta.DrillReady {
				of[topic] = &list[i]
			}
		}
	}
	if len(of) == 0 {
		return
	}
	say := func(topic, sentence string) {
		d := of[topic]
		if d.Offline++; d.Offline <= offlineShown {
			d.Faults = append(d.Faults, sentence)
		}
	}
	answers, unasked := svc.peers.Everywhere(ctx, partDrillLook, peer.Request{Drill: &peer.DrillPart{}}, peer.StatusTimeout)
	told := map[types.TopicPartition]peer.Outcome{}
	for _, o := range answers {
		told[o.TopicPartition] = o
	}
	for t := range image.TopicsByName() {
		if of[t.Record.Name] == nil {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			st := status.PartitionStatus{Topic: tp.Topic, Partition: tp.Partition}
			switch o, ok := told[tp]; {
			case p.Record == nil:
				say(tp.Topic, fmt.Sprintf("%s: its metadata can't be read: %v", tp, p.Fault))
			case ok && o.Reason != "":
				say(tp.Topic, o.Sentence())
			case control.NeedsLeader(image, p.Record):
				status.DescribeLeaderless(image, p, svc.env.Node.Me(), &st)
				say(tp.Topic, fmt.Sprintf("%s: %s", tp, st.Reason))
			case !ok && unasked != nil:
				of[tp.Topic].Faults = append(of[tp.Topic].Faults, fmt.Sprintf("%s: its leader, broker %d, did not respond", tp, p.Record.Leader))
			}
		}
	}
}

// drillsHere tells of each drill's partition that is led here whether it can be used.
func (svc *Service) drillsHere() []peer.Outcome {
	image := svc.env.Node.Image()
	list := []peer.Outcome{}
	for _, l := range svc.env.LedHere(image, func(t *meta.Topic, _ *meta.Partition) bool { return t.Record.Drill != nil }) {
		o := peer.Outcome{TopicPartition: l.Name}
		if _, err := l.Partition.LeaderEpoch(); err != nil {
			o.Reason, o.Detail = core.LogOffline, err.Error()
		}
		list = append(list, o)
	}
	return list
}

// DeleteDrill deletes a drill: its topics are gone for everybody at once, and its
// groups' offsets with them; one that is being made is given up. What it did, or would
// do, comes back in words.
func (svc *Service) DeleteDrill(ctx context.Context, drill string, dryRun bool) ([]string, error) {
	image := svc.env.Node.Image()
	e, ok := image.DrillEntry(drill)
	switch {
	case !ok:
		return nil, fmt.Errorf("drill %s: %w", drill, status.ErrUnknownDrill)
	case e.Record == nil:
		return nil, fmt.Errorf("drill %s: %w: %w", drill, status.ErrState, e.Fault)
	}
	run := e.Record.Mark()
	var words []string
	if e.Record.State == meta.DrillMaking {
		words = append(words, fmt.Sprintf("drill %s is being created by broker %d: %s", drill, e.Record.Broker, would(dryRun, "canceled")))
	}
	if e.Record.State == meta.DrillReady {
		for t := range image.DrillTopics(run) {
			words = append(words, fmt.Sprintf("topic %s %s, with %d partitions", t.Record.Name, would(dryRun, "deleted"), t.Record.Partitions))
		}
		slices.Sort(words)
	}
	if dryRun {
		return words, nil
	}
	if _, err := svc.dropUnless(ctx, run, ""); err != nil {
		return nil, fmt.Errorf("drill %s: %w; it may or may not have been deleted: run the command again", drill, err)
	}
	if !svc.awaitDrillGone(ctx, run) {
		return append(words, fmt.Sprintf("drill %s is no longer visible to clients; its name stays in use until the controller has deleted its metadata", drill)), nil
	}
	return append(words, fmt.Sprintf("drill %s is gone", drill)), nil
}

func would(dryRun bool, done string) string {
	if dryRun {
		return "would be " + done
	}
	return "was " + done
}
