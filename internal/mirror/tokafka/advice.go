package tokafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/driving"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

func finishAdvice(to *meta.ToSource) (lines []string) {
	waiting := writeback.Waiting(to.Unfinished)
	deferred := slices.DeleteFunc(planrecord.UnfinishedNames(to.Finish), func(name string) bool {
		return !planrecord.Has(waiting, name)
	})
	if finished := len(to.Finish) - len(deferred); finished > 0 {
		lines = append(lines, fmt.Sprintf("Finished the restore of %s.", phrase.Count(finished, "topic")))
	}
	if len(deferred) > 0 {
		lines = append(lines, "retention.bytes stays unlimited until Kafka's cleaner has removed the placeholders of "+
			phrase.Names(deferred)+".")
	}
	return lines
}

// restoreAdvice says what has been done, and whether clients may use the topics.
func restoreAdvice(ret *meta.Return) []string {
	to := ret.ToSource
	switch {
	case ret.Phase == meta.ReturnDone && len(to.Finish) > 0:
		return finishAdvice(to)
	case ret.IsUndoing() && ret.Active():
		return []string{"The restore is being aborted, and the earlier topics are being put back. Keep clients away from them. If that halts, fix the cause and repeat --abort, or add --force to leave them incomplete."}
	case ret.Phase == meta.ReturnDone && len(ret.Topics) > 0:
		return []string{fmt.Sprintf("Restored to %s: %s, written and verified, and the offsets of %s.",
			status.TimeText(to.At), phrase.Count(ret.Records, "record"), phrase.Count(ret.Groups, "group"))}
	case ret.Phase == meta.ReturnDone && len(to.Offsets) > 0:
		return []string{fmt.Sprintf("Restored to %s: %s of %s. Start the consumers.", status.TimeText(to.At), phrase.Count(len(to.Offsets), "offset"), phrase.Count(ret.Groups, "group"))}
	case ret.Phase == meta.ReturnDone && to.At == 0:
		return []string{"No restored topic needed a change."}
	case ret.Phase == meta.ReturnDone:
		return []string{fmt.Sprintf("Restored to %s: %s added and %d removed.", status.TimeText(to.At), phrase.Count(len(to.AddACLs), "ACL"), len(to.RemoveACLs))}
	case ret.Phase == meta.ReturnAborting:
		return []string{"The restore is being aborted. If the source is lost, add --force."}
	case ret.Phase == meta.ReturnAborted && ret.Force:
		lines := []string{"The restore was aborted."}
		if to.Changed {
			lines = append(lines, leftovers(ret)...)
			lines = append(lines, "any of the topics that has max.message.bytes="+writeback.FrozenBytes+
				": its earlier value, and its earlier compression.type")
		}
		if to.Fence != nil {
			lines = append(lines, "The ACL fence may still deny writes at the source. When the source is back, repeat --abort without --force to remove it.")
		}
		return lines
	case ret.Phase == meta.ReturnAborted:
		return []string{"The restore was aborted."}
	case to.Fence != nil:
		return []string{"The ACL fence denies writes to the topics until the restore ends or is aborted. Keep consumers away too."}
	case len(ret.Topics) > 0 && ret.Phase != meta.ReturnMirroring:
		return []string{"Keep clients away from the restored topics at the source for now."}
	}
	return nil
}

// advice says which cluster clients belong on.
func advice(rec *meta.MirrorRecord, routes localstate.Routes) []note.Note {
	ret := rec.Return
	switch ret.Phase {
	case meta.ReturnDone:
		wait := "tidemark mirror wait " + rec.Name
		copied, moved := "Copied and verified "+phrase.Count(ret.Records, "record"), "moved"
		if ret.Guest {
			copied, moved = "Kafka fetched "+phrase.Count(ret.Records, "offset")+" from the guest", "the return moved"
		}
		standby := "This cluster is the standby again, and is complete once `" + wait + "` returns."
		if returnway.Of(ret).KeepsBatches && !findings.HasRecopied(ret) {
			standby = "This cluster is the standby again. It has kept its logs, and has Kafka's new records once `" + wait + "` returns."
		}
		return slices.Concat(note.Outcome.Of("copied").
			For(fmt.Sprintf("%s, and %s %s. Writes paused for %d ms.",
				copied, moved, phrase.Count(ret.Groups, "group"), max(0, ret.OpenedAt-ret.FencedAt))),
			clientAdvice(rec, routes),
			note.Later.Of("wait").Asks("Wait until the standby is complete again.", wait).For(standby))
	case meta.ReturnMirroring:
		return clientAdvice(rec, routes)
	}
	lines := phaseAdvice(ret)
	if ret == rec.Follower {
		lines = followerAdvice(ret)
	}
	if ret.Phase == meta.ReturnAborted && ret.Force && ret.ClusterID == rec.SourceClusterID && len(rec.SourceFence.LimitedNames()) > 0 {
		lines = append(lines, fmt.Sprintf("The return may have removed Kafka's fence. Once Kafka is back, run `tidemark mirror fence %s`.", rec.Name))
	}
	return outcomeFirst(lines)
}

// followerAdvice describes a follower whose cutover has not been requested.
func followerAdvice(ret *meta.Return) []string {
	switch {
	case ret.Phase == meta.ReturnAborting:
		return []string{"The follower is being aborted. If its Kafka is lost, add --force."}
	case ret.Phase != meta.ReturnAborted:
		return []string{"Kafka follows this cluster, and serves no clients until a switchover or a failover ends on it."}
	case ret.Force:
		return append([]string{"The follower was aborted. Delete its topics at Kafka, because they are incomplete."}, leftovers(ret)...)
	}
	return []string{"The follower was aborted. Delete its topics at Kafka, because they are incomplete."}
}

// outcomeFirst ranks the lines of phaseAdvice and restoreAdvice.
func outcomeFirst(lines []string) []note.Note {
	first := min(1, len(lines))
	return append(note.Outcome.Of("phase").For(lines[:first]...), note.Warning.Of("").For(lines[first:]...)...)
}

func clientAdvice(rec *meta.MirrorRecord, routes localstate.Routes) []note.Note {
	ret, route := rec.Return, rec.Route
	if ret.HandoverAt == 0 {
		return findings.MoveClients.For("Kafka is the primary. Point producers at it, and restart every consumer there: " +
			"one that keeps running loses its position.")
	}
	kind := note.Outcome.Of("clients").Says("Running clients continue there once their broker addresses lead to Kafka.")
	text := "Kafka is the primary. Running clients continue there once their broker addresses lead to it; " +
		"restart those that the preview listed, because a transactional producer can hang for minutes otherwise. " +
		"They need longer than the pause to get there, and franz-go needs about 40 seconds."
	isRouted := route != nil && route.Target == meta.RouteSource && route.State == meta.RouteDone && route.At >= ret.StartedAt
	if isRouted {
		kind = note.Outcome.Of("clients").Says("The route hook has moved the broker addresses. Running clients continue there.")
	}
	if ret.HeldUntil > 0 && !isRouted {
		hold := mirrorconfig.Duration(driving.HoldMs)
		text += fmt.Sprintf(" For %s after the cutover, this cluster serves no consumers of the returned topics. "+
			"Unless a hook has moved the addresses, move them in that time.", hold)
		kind = note.After.Of("clients").Asks(fmt.Sprintf("Without a route hook, "+
			"lead the broker addresses to Kafka within %s. Running clients continue there.", hold))
	}
	if !isRouted && routes.Enabled() {
		step := routeStep(rec, routes.ReturnObstacle(rec, planrecord.NamesOf(ret.Topics)))
		kind = step
		text += fmt.Sprintf(" %s Run `%s`.", step.Action, step.Commands[0])
	}
	if len(ret.Findings) == 0 { // only the preview has named the clients
		kind = note.After.Of("clients")
	}
	return kind.For(text)
}

// routeStep names the side, because the default is the standby while topics stay here. obstacle may be empty.
func routeStep(rec *meta.MirrorRecord, obstacle string) note.Note {
	action := "The route hook has not moved the broker addresses. Lead them to Kafka."
	if obstacle != "" {
		action = "The route hook has not moved the broker addresses, because " + obstacle +
			". Lead them to Kafka if their clients can do without those topics."
	}
	return note.After.Of("clients").Asks(action, "tidemark mirror route "+rec.Name+" --to source")
}

// phaseAdvice describes a return that has not made Kafka the primary.
func phaseAdvice(ret *meta.Return) []string {
	switch ret.Phase {
	case meta.ReturnDraining, meta.ReturnRestoring:
		return []string{"Writes are paused. Keep clients away from Kafka for now."}
	case meta.ReturnAborting:
		if ret.HaltCode == meta.HaltInterference {
			return []string{"The abort has changed nothing at Kafka. To end the return like that, add --force."}
		}
		return []string{"The return is being aborted. If Kafka is lost, add --force."}
	case meta.ReturnAborted:
		if ret.Force {
			aborted := "The return was aborted and its fence here is lifted. Topics that were already mirroring again need a failover. " +
				"If their records have moved to the vault, mirror status names the entries."
			return slices.Concat([]string{aborted}, leftovers(ret), deletedAdvice(ret))
		}
		return append([]string{"The return was aborted. This cluster is the primary, and Kafka's settings are restored. Topics and records written to Kafka stay there, and a new return continues after them."},
			deletedAdvice(ret)...)
	}
	if ret.Guest && !ret.Prepared && (ret.Phase == meta.ReturnSaving || ret.HaltCode == meta.HaltRehearsal) {
		return []string{"This cluster is still the primary; keep clients away from Kafka. The guest has not taken over any topic yet."}
	}
	if ret.Guest {
		return []string{"This cluster is still the primary; keep clients away from Kafka. The topics are offline there until " +
			"the return ends, and their retention keeps running. Keep the guest running."}
	}
	return []string{"This cluster is still the primary; keep clients away from Kafka. Retention and compaction of the topics are suspended until the return ends."}
}

// leftovers lists what a forced abort may have left changed at Kafka.
func leftovers(ret *meta.Return) []string {
	lines := []string{"Kafka was not contacted. If it comes back, check it with kafka-transactions.sh find-hanging, and restore the following."}
	if ret.Guest {
		lines = append(lines, guestLeftovers(ret)...)
	}
	add := func(where string, settings []meta.ReturnSetting, created bool) {
		for _, s := range settings {
			stage := writeback.Before
			if created {
				stage = writeback.After
			}
			if want := writeback.Text(s, stage); want != writeback.Text(s, writeback.During) {
				lines = append(lines, fmt.Sprintf("%s: %s to %s", where, s.Key, want))
			}
		}
	}
	add("all brokers", ret.Settings, false)
	for _, t := range ret.Topics {
		add("topic "+t.Name, t.Settings, t.Mode == meta.ModeCreate)
	}
	lines = append(lines, writeback.StoredOrders(ret)...)
	if ret.LiftFence {
		lines = append(lines, "the ACL fence: DENY Write for User:* on the returned topics")
	}
	for _, s := range ret.GroupSettings {
		lines = append(lines, fmt.Sprintf("group %q: %s to %s", s.Group, s.Key, cmp.Or(s.Before, "default")))
	}
	for _, b := range ret.ACLs {
		lines = append(lines, fmt.Sprintf("remove the ACL %s", b))
	}
	for _, q := range ret.Quotas {
		lines = append(lines, fmt.Sprintf("%s to %s", q.QuotaKey, cmp.Or(q.Before, "none")))
	}
	return lines
}

// deletedAdvice names the topics in which an aborted return may have deleted records at Kafka.
func deletedAdvice(ret *meta.Return) []string {
	var topics []string
	for _, t := range ret.Topics {
		if t.Deliver && ret.Delivered { // the mirror's status names any that are left
			continue
		}
		if slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return planrecord.Deletes(t.Mode, p) }) {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	return []string{"Any records of " + phrase.Names(topics) + " that the return has deleted at Kafka are only in the vault. The next return says which of them to replay."}
}

// stepsAfterRestore says what remains to do once a restore has ended.
func stepsAfterRestore(ret *meta.Return, st *status.ReturnStatus) []note.Note {
	start := note.After.Of("start-clients").Asks("Start the clients").About(planrecord.GroupsOf(ret.ToSource.Offsets)...)
	switch {
	case ret.Phase == meta.ReturnDone && len(ret.Topics) > 0 && !ret.ToSource.Replace:
		return start.For("Start the clients.")
	case ret.Phase == meta.ReturnDone && ret.ToSource.Replace && len(st.Unrecovered)+len(st.Withheld) > 0:
		return append(situation.RestoreSteps(st),
			start.Asks("Start the clients after the replay").For("Start the clients after the replay.")...)
	case ret.Phase == meta.ReturnDone && ret.ToSource.Replace:
		return append(situation.RestoreSteps(st), start.For("Start the clients.")...)
	case len(st.Unrecovered) > 0:
		return situation.RestoreSteps(st)
	case len(st.Incomplete) > 0:
		return note.After.Of("saved").For("`tidemark vault list` shows the records that the restore has saved.")
	}
	return nil
}

// warnOfUnreplayed returns a note if another replacement would take the place of one that still needs its replay.
func (r *Restorer) warnOfUnreplayed(ctx context.Context, name string) []string {
	st, err := r.Status(ctx, name)
	if err != nil || len(st.Unrecovered) == 0 {
		return nil
	}
	var entries []string
	for _, t := range st.Unrecovered {
		entries = append(entries, t.Entry)
	}
	return []string{fmt.Sprintf("The records that the previous restore removed have not been replayed. Replay them first if you "+
		"want them, because afterwards that takes one command for each entry: %s.", phrase.Names(entries))}
}
