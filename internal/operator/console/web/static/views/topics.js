import { gather, get, url } from '../api.js';
import { bytes, count, total } from '../format.js';
import { usePoll } from '../poll.js';
import { atLeast, historyLink, missingOf, partitionName, stateOf } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, card, link, loaded, page, partial } from '../ui/widgets.js';
/** @import * as api from 'api' */
/** @import { Gathered } from '../api.js' */
/** @import { ViewProps } from '../route.js' */

/** Finds a partition's log; its numbers are -1 if no leader reported it. @param {api.LogOffsets[]} logs */
export function indexLogs(logs) {
  const byName = new Map(logs.map((log) => [partitionName(log), log]));
  return (/** @type {string} */ topic, /** @type {number} */ partition) =>
    byName.get(partitionName({ topic, partition })) ?? { topic, partition, start: -1, end: -1, bytes: -1 };
}

/** A lag that is younger than this is that of any busy topic. */
const usualLagMs = 5000;

/** @param {api.Topic} t */
const isMirrored = (t) => Boolean(t.mirror) && t.readOnly > 0;

/**
 * The partitions of the topics' mirrors, by topic. A mirror that does not report has none, so its lag is unknown.
 * @param {api.Topic[]} topics
 */
async function mirroredPartitions(topics) {
  const mirrors = new Set(topics.filter(isMirrored).map((t) => t.mirror ?? ''));
  /** @type {PromiseSettledResult<api.Status>[]} */
  const results = await Promise.allSettled([...mirrors].map((mirror) => get(url`mirrors/${mirror}`)));
  /** @type {Map<string, api.PartitionStatus[]>} */
  const byTopic = new Map();
  for (const p of results.flatMap((r) => (r.status === 'fulfilled' ? r.value.partitions : []))) {
    if (!byTopic.has(p.topic)) byTopic.set(p.topic, []);
    byTopic.get(p.topic)?.push(p);
  }
  return byTopic;
}

/** @typedef {{ records: number, stale: boolean, lasting: boolean, failed: number }} Lag */

/** @param {api.Topic} t @param {api.PartitionStatus[]} [reported] @returns {Lag | undefined} nothing unless the topic is being mirrored */
function lagOf(t, reported = []) {
  const partitions = reported.filter((p) => !p.promotion && !p.kept);
  if (!isMirrored(t) || reported.length > 0 && partitions.length === 0) return undefined;
  return {
    records: total(partitions.map((p) => Math.max(missingOf(p), 0))),
    stale: reported.length < t.partitions || partitions.some((p) => p.stale || missingOf(p) < 0),
    lasting: partitions.some(({ loss }) => loss && loss.records > 0 && (loss.ms < 0 || loss.ms >= usualLagMs)),
    failed: partitions.filter((p) => p.state === 'FAILED').length,
  };
}

/**
 * @param {api.Topic} t @param {Lag | undefined} lag
 * @param {boolean} isConfirmed whether the metadata is current, and the leaders that it names have responded
 * @returns {[string, string]}
 */
function healthOf(t, lag, isConfirmed) {
  if (t.leaderless > 0) return ['fail', `${t.leaderless} without a leader`];
  if (lag?.failed) return ['fail', `${lag.failed} not mirrored`];
  if (t.underReplicated > 0) return ['warn', `${t.underReplicated} under-replicated`];
  if (lag?.records) return [lag.lasting || lag.stale ? 'warn' : 'info', 'Behind the source'];
  if (lag?.stale) return ['warn', 'Lag unknown'];
  return isConfirmed ? ['pass', 'In sync'] : ['warn', 'Unknown'];
}

/** @param {Lag} [lag] */
const lagText = (lag) => (lag ? atLeast(lag.records, lag.stale) : '');

/**
 * The columns of a topic that is being mirrored.
 * @param {api.PartitionStatus[]} [reported] @returns {import('../ui/table.js').Column<{ partition: number }>[]}
 */
function mirrorColumns(reported = []) {
  const byNumber = new Map(reported.map((p) => [p.partition, p]));
  /** @template T @param {(p: api.PartitionStatus) => T} of @param {T} unknown @returns {(row: { partition: number }) => T} */
  const cell = (of, unknown) => ({ partition }) => {
    const p = byNumber.get(partition);
    return p ? of(p) : unknown;
  };
  return [
    ['Mirroring', cell((p) => stateOf(p)[1], ''), cell((p) => badge(...stateOf(p)), badge('warn', 'Unknown'))],
    ['Mirror lag', cell(missingOf, -1), cell((p) => atLeast(missingOf(p), p.stale), 'unknown')],
  ];
}

/** @param {api.Topic} t */
const accessOf = (t) => (t.internal ? 'Internal' : t.readOnly === 0 ? 'Writable' : t.readOnly < t.partitions ? 'Partly read-only' : 'Read-only');

/** @param {ViewProps} props */
export function Topics({ session }) {
  const polled = usePoll(async () => {
    /** @type {[api.TopicList, Gathered<api.LogOffsets>]} */
    const [topics, logs] = await Promise.all([get('topics'), gather(session, 'offsets')]);
    return { topics, logs, mirrored: await mirroredPartitions(topics.items) };
  }, 5000);
  return page('Topics', 'Sizes count each partition once. The lag is in records.', loaded(polled, ({ topics, logs, mirrored }) => {
    const logOf = indexLogs(logs.items);
    const rows = topics.items.map((t) => {
      const lag = lagOf(t, mirrored.get(t.name));
      const size = total(Array.from({ length: t.partitions }, (_, n) => logOf(t.name, n).bytes));
      return { ...t, lag, bytes: size, health: healthOf(t, lag, size >= 0 && !session.notReady) };
    });
    return [partial(logs.missing), card('', table('topics', rows, 'There are no topics yet.', [
      ['Topic', (t) => t.name, (t) => link(t.name, 'topic', { name: t.name })],
      ['Health', (t) => t.health[1], (t) => badge(...t.health)],
      ['Access', accessOf], ['Mirror', (t) => t.mirror ?? ''], ['Mirror lag', (t) => t.lag?.records ?? -1, (t) => lagText(t.lag)],
      ['Partitions', (t) => t.partitions], ['Replicas', (t) => t.replicas], ['Size', (t) => t.bytes, (t) => bytes(t.bytes)],
    ]))];
  }));
}

/** @param {ViewProps} props */
export function Topic({ session, mirror, query }) {
  const name = query.get('name') ?? '';
  const polled = usePoll(async () => {
    /** @type {[api.TopicDetail, Gathered<api.LogOffsets>]} */
    const [detail, logs] = await Promise.all([get(url`topics/${name}`), gather(session, url`offsets?topic=${name}`)]);
    return { detail, logs, reported: (await mirroredPartitions([detail.topic])).get(name) };
  }, 5000);
  const topic = polled.data?.detail.topic;
  return page(name, topic && `${accessOf(topic)} topic with ${count(topic.partitions, 'partition')}`, loaded(polled, ({ detail, logs, reported }) => {
    const logOf = indexLogs(logs.items);
    return [
      partial(logs.missing),
      card('Partitions', table('partitions', detail.partitions.map((p) => ({ ...p, ...logOf(name, p.partition) })), 'The partitions are being created.', [
        ['Partition', partitionName, mirror && !detail.topic.internal ? (p) => historyLink(p, detail.topic.mirror) : undefined],
        ...lagOf(detail.topic, reported) ? mirrorColumns(reported) : [],
        ['Leader', (p) => p.leader, (p) => (p.leader < 0 ? badge('fail', 'None') : p.leader)], ['Epoch', (p) => p.epoch, (p) => p.epoch],
        ['Replicas', (p) => p.replicas.join(', ')], ['In-sync replicas', (p) => p.inSync.join(', ')],
        ['Log start', (p) => p.start], ['High watermark', (p) => p.end], ['Size', (p) => p.bytes, (p) => bytes(p.bytes)],
      ])),
      card('Settings', table('settings', detail.settings, 'There are no settings.', [['Name', (s) => s.name], ['Value', (s) => s.value], ['Set on', (s) => (s.onTopic ? 'Topic' : 'Broker')]])),
    ];
  }));
}
