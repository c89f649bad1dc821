import { gather, get, url } from '../api.js';
import { bytes, count, total } from '../format.js';
import { usePoll } from '../poll.js';
import { historyLink, partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, card, link, loaded, page, partial } from '../ui/widgets.js';
/** @import * as api from 'api' */
/** @import { Gathered } from '../api.js' */
/** @import { Polled } from '../poll.js' */
/** @import { ViewProps } from '../route.js' */

/** Finds a partition's log; its numbers are -1 if no leader reported it. @param {api.LogOffsets[]} logs */
export function indexLogs(logs) {
  const byName = new Map(logs.map((log) => [partitionName(log), log]));
  return (/** @type {string} */ topic, /** @type {number} */ partition) =>
    byName.get(partitionName({ topic, partition })) ?? { topic, partition, start: -1, end: -1, bytes: -1 };
}

/** @param {api.Topic} t @returns {[string, string]} */
function healthOf(t) {
  if (t.leaderless > 0) return ['fail', `${t.leaderless} without a leader`];
  return t.underReplicated > 0 ? ['warn', `${t.underReplicated} under-replicated`] : ['pass', 'In sync'];
}

/** @param {api.Topic} t */
const accessOf = (t) => (t.internal ? 'Internal' : t.readOnly === 0 ? 'Writable' : t.readOnly < t.partitions ? 'Partly read-only' : 'Read-only');

/** @param {ViewProps} props */
export function Topics({ session }) {
  /** @type {Polled<[api.TopicList, Gathered<api.LogOffsets>]>} */
  const polled = usePoll(() => Promise.all([get('topics'), gather(session, 'offsets')]), 5000);
  return page('Topics', 'Sizes count each partition once.', loaded(polled, ([topics, logs]) => {
    const logOf = indexLogs(logs.items);
    const rows = topics.items.map((t) => ({ ...t, bytes: total(Array.from({ length: t.partitions }, (_, n) => logOf(t.name, n).bytes)) }));
    return [partial(logs.missing), card('', table('topics', rows, 'There are no topics yet.', [
      ['Topic', (t) => t.name, (t) => link(t.name, 'topic', { name: t.name })],
      ['Health', (t) => healthOf(t)[1], (t) => badge(...healthOf(t))],
      ['Access', accessOf], ['Mirror', (t) => t.mirror ?? ''], ['Partitions', (t) => t.partitions], ['Replicas', (t) => t.replicas], ['Size', (t) => t.bytes, (t) => bytes(t.bytes)],
    ]))];
  }));
}

/** @param {ViewProps} props */
export function Topic({ session, mirror, query }) {
  const name = query.get('name') ?? '';
  /** @type {Polled<[api.TopicDetail, Gathered<api.LogOffsets>]>} */
  const polled = usePoll(() => Promise.all([get(url`topics/${name}`), gather(session, url`offsets?topic=${name}`)]), 5000);
  const topic = polled.data?.[0].topic;
  return page(name, topic && `${accessOf(topic)} topic with ${count(topic.partitions, 'partition')}`, loaded(polled, ([detail, logs]) => {
    const logOf = indexLogs(logs.items);
    return [
      partial(logs.missing),
      card('Partitions', table('partitions', detail.partitions.map((p) => ({ ...p, ...logOf(name, p.partition) })), 'The partitions are being created.', [
        ['Partition', partitionName, mirror && !detail.topic.internal ? (p) => historyLink(p, detail.topic.mirror) : undefined],
        ['Leader', (p) => p.leader, (p) => (p.leader < 0 ? badge('fail', 'None') : p.leader)], ['Epoch', (p) => p.epoch, (p) => p.epoch],
        ['Replicas', (p) => p.replicas.join(', ')], ['In sync', (p) => p.inSync.join(', ')],
        ['Log start', (p) => p.start], ['High watermark', (p) => p.end], ['Size', (p) => p.bytes, (p) => bytes(p.bytes)],
      ])),
      card('Settings', table('settings', detail.settings, 'There are no settings.', [['Name', (s) => s.name], ['Value', (s) => s.value], ['Set on', (s) => (s.onTopic ? 'Topic' : 'Broker')]])),
    ];
  }));
}
