package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/vault"
)

// settingsOf reads a topic's settings. If Kafka denies that, the standby's copy of it, or of the entry's topic, stands in.
func (c *vaultReplayCmd) settingsOf(ctx context.Context, adm *kadm.Client, entryTopic string) (replay.Settings, error) {
	described, err := adm.DescribeTopicConfigs(ctx, c.Topic)
	settings := map[string]string{}
	for _, topic := range described {
		err = cmp.Or(err, topic.Err)
		for _, setting := range topic.Configs {
			settings[setting.Key] = setting.MaybeValue()
		}
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		for _, name := range []string{c.Topic, entryTopic} {
			if local, failed := localSettings(ctx, c.Target, name); failed == nil {
				return local, nil
			}
		}
		return replay.Settings{}, fmt.Errorf("cannot find out whether topic %s is compacted; "+
			"grant DescribeConfigs on it: %w", c.Topic, err)
	}
	if err != nil {
		return replay.Settings{}, fmt.Errorf("read the settings of topic %s: %w", c.Topic, err)
	}
	return parseSettings(settings), nil
}

// localSettings reads a topic's settings through the HTTP API.
func localSettings(ctx context.Context, t cmdenv.Target, topic string) (replay.Settings, error) {
	cl, err := t.Client()
	if err != nil {
		return replay.Settings{}, err
	}
	settings, err := cl.TopicSettings(ctx, topic)
	return parseSettings(settings), err
}

// settingsOfNew leaves out compaction, because a new topic has no newer records.
func settingsOfNew(created kadm.CreateTopicResponse) replay.Settings {
	settings := map[string]string{}
	for key, setting := range created.Configs {
		settings[key] = setting.MaybeValue()
	}
	parsed := parseSettings(settings)
	parsed.Compact = false
	return parsed
}

func parseSettings(settings map[string]string) replay.Settings {
	retention, _ := strconv.ParseInt(settings["delete.retention.ms"], 10, 64) // if it is hidden, 0 is the cautious value
	maxBytes, _ := strconv.Atoi(settings["max.message.bytes"])
	parsed := replay.Settings{
		Compact: strings.Contains(settings["cleanup.policy"], "compact"), DeleteRetention: types.Millis(retention),
		LogAppendTime: settings["message.timestamp.type"] == "LogAppendTime", MaxMessageBytes: maxBytes,
	}
	if strings.Contains(settings["cleanup.policy"], "delete") {
		age, _ := strconv.ParseInt(settings["retention.ms"], 10, 64) // 0 if it is hidden
		parsed.Retention = types.Millis(age)
	}
	return parsed
}

// noteSameLog gives each entry those from the same partition of the same topic id.
func noteSameLog(list []nodeEntry) {
	entries := map[meta.PartitionID][]nodeEntry{}
	logOf := func(e nodeEntry) meta.PartitionID { return meta.PartitionID{Topic: e.TopicID, Number: e.Partition} }
	for _, e := range list {
		entries[logOf(e)] = append(entries[logOf(e)], e)
	}
	for i, e := range list {
		list[i].sameLog = entries[logOf(e)]
	}
}

// addOrigin finds out what the destination of an entry is that is named by its id, and which return or restore has made it.
func (c *vaultReplayCmd) addOrigin(ctx context.Context, adm *kadm.Client, e nodeEntry, job *replay.Job) error {
	if c.purpose != replay.ByID || !e.IsFromSource() {
		return nil
	}
	own, err := e.client.Cluster(ctx)
	if err != nil {
		return err
	}
	job.Cluster, err = roleOf(ctx, adm, e, own.ClusterID)
	if err != nil {
		return err
	}
	mirrors, err := e.client.Mirrors(ctx)
	for _, m := range mirrors {
		for _, read := range []func(context.Context, string) (status.ReturnStatus, error){
			e.client.ReturnStatus, e.client.SourceRestoreStatus,
		} {
			if st, failed := read(ctx, m.Mirror); failed == nil { // most mirrors have had neither
				job.Follow(&st)
			}
		}
	}
	return err
}

// roleOf accepts the source of any mirror if none has the entry's topic.
func roleOf(ctx context.Context, destination *kadm.Client, e nodeEntry, ownID string) (replay.Cluster, error) {
	md, err := destination.BrokerMetadata(ctx)
	if err != nil {
		return replay.UnrelatedCluster, err
	}
	mirrors, err := e.client.Mirrors(ctx)
	if md.Cluster == ownID {
		if slices.ContainsFunc(mirrors, e.isStillMirroredBy) {
			return replay.SourceCluster, err
		}
		return replay.ThisCluster, err
	}
	hasTopic := func(m status.Status) bool {
		return slices.ContainsFunc(m.Partitions, func(p status.PartitionStatus) bool { return p.Topic == e.Topic })
	}
	isMirrored := slices.ContainsFunc(mirrors, hasTopic)
	for _, m := range mirrors {
		if m.SourceClusterID == md.Cluster && (hasTopic(m) || !isMirrored) {
			return replay.SourceCluster, nil
		}
	}
	return replay.UnrelatedCluster, err
}

// isStillMirroredBy reports whether a mirror has the entry's partition, and has not failed it over.
func (e nodeEntry) isStillMirroredBy(m status.Status) bool {
	return slices.ContainsFunc(m.Partitions, func(p status.PartitionStatus) bool {
		return p.Topic == e.Topic && p.Partition == e.Partition && p.Promotion == nil
	})
}

// keyNotes explains what a replay has done for the keys of a topic.
func keyNotes(out replay.Result) (lines []string) {
	left := "Left out "
	if out.DryRun {
		left = "Would leave out "
	}
	if out.Superseded > 0 {
		lines = append(lines, left+phrase.Count(out.Superseded, "record")+" that compaction would have removed, "+
			"because the topic has newer ones or they have no key.")
	}
	if changed := out.Overtaken - out.Unchecked; changed > 0 {
		lines = append(lines, left+phrase.Count(changed, "record")+" whose keys may have changed since. They keep waiting. "+
			"If they are events, and not changes to a table, --any-order writes them.")
	}
	if out.Unchecked > 0 {
		lines = append(lines, left+phrase.Count(out.Unchecked, "record")+" that may be outdated or sent again, because newer "+
			"records are gone or look the same. They keep waiting. If they are events that consumers may get twice, "+
			"--any-order writes them.")
	}
	if out.Uncertain > 0 {
		lines = append(lines, left+phrase.Count(out.Uncertain, "record")+" whose keys may have been deleted since: "+
			"newer records have been removed, and tombstones may be among them. The vault keeps them protected. "+
			"To write them anyway, repeat the command with --again.")
	}
	if out.Retried > 0 {
		lines = append(lines, left+phrase.Count(out.Retried, "record")+" that producers have sent again, "+
			"with the same producer id, epoch and sequence numbers.")
	}
	if out.Restamped {
		lines = append(lines, restampedNote)
	}
	if out.Repeated > 0 {
		lines = append(lines, "Appended "+phrase.Count(out.Repeated, "record")+" of other producers again, "+
			"because a replayed one had arrived later with the same key.")
	}
	return lines
}

// checkCertain fails if a replay has left records in the vault that the topic may need.
func checkCertain(results ...replay.Result) error {
	var partitions []string
	for _, r := range results {
		if r.Uncertain > 0 && !r.DryRun {
			partitions = append(partitions, fmt.Sprintf("%s-%d", r.Topic, r.Partition))
		}
	}
	return errUncertain(partitions)
}

// checkTransactions fails if a replay has left out transactions of which it cannot know whether applications miss them.
func checkTransactions(results ...replay.Result) error {
	var records int64
	var topics []string
	for _, r := range results {
		if r.Transactional > 0 {
			records += r.Transactional
			topics = append(topics, r.Topic)
		}
	}
	if records == 0 {
		return nil
	}
	return fmt.Errorf("%w: the replay leaves out %s of %s, because an exactly-once application may write their transactions "+
		"again; if none does, repeat the command with --with-output",
		cmdenv.ErrUnmet, phrase.Count(records, "record"), phrase.Names(slices.Compact(topics)))
}

// checkEarlierCertain is checkCertain for the entries that earlier commands have replayed in part.
func (c *vaultReplayCmd) checkEarlierCertain(incomplete []status.SavedTail) error {
	if c.Again || c.DryRun {
		return nil
	}
	var partitions []string
	for _, t := range incomplete {
		if c.selects(t.Topic) {
			partitions = append(partitions, fmt.Sprintf("%s-%d", t.Topic, t.Partition))
		}
	}
	return errUncertain(partitions)
}

// leftIncomplete returns the entries that are still open after a replay that has left out keys which may have been deleted.
func leftIncomplete(st *status.ReturnStatus, entries []nodeEntry) (left []status.SavedTail) {
	for _, e := range entries {
		isOpen := func(o status.OwedEntry) bool { return o.Entry == e.ID && o.Reason == status.OwedPartlyReplayed }
		isUncertain := slices.ContainsFunc(e.Replays, func(r vault.Replay) bool { return r.Uncertain })
		if isUncertain && slices.ContainsFunc(st.Owed, isOpen) {
			left = append(left, status.SavedTail{Entry: e.ID, Topic: e.Topic, Partition: e.Partition})
		}
	}
	return left
}

// checkCopies fails if records that were saved for a replay are in no vault.
func (c *vaultReplayCmd) checkCopies(st *status.ReturnStatus) error {
	var ids []string
	for _, e := range st.Owed {
		if e.Reason == status.OwedNoCopy && c.selects(e.Topic) && !c.DryRun {
			ids = append(ids, e.Entry)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return fmt.Errorf("the replay is incomplete, because no node has a readable copy of the entries %s; recover the vault's "+
		"disk, or give them up with `tidemark vault purge ID --force`", phrase.Names(ids))
}

func (c *vaultReplayCmd) selects(topic string) bool {
	return len(c.Only) == 0 || slices.Contains(c.Only, topic)
}

func errUncertain(partitions []string) error {
	if len(partitions) == 0 {
		return nil
	}
	return fmt.Errorf("the replay of %s is incomplete: the vault keeps records whose keys may have been deleted since; "+
		"review them with `tidemark vault export`, then write them with --again, or give them up with "+
		"`tidemark vault purge --force`", phrase.Names(partitions))
}

const restampedNote = "With LogAppendTime, replayed records get the time of the replay. The header " + replay.HeaderTimestamp +
	" has their original time."
