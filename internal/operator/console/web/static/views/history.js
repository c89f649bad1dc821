import { gather, get, url } from '../api.js';
import { bytes, count, number, offsets, visible } from '../format.js';
import { usePoll } from '../poll.js';
import { partitionTable } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { card, el, ifComplete, link, loaded, notice, page, partial } from '../ui/widgets.js';
import { historyPlot } from './historyplot.js';
import { entryTable } from './vault.js';
/** @import * as api from 'api' */
/** @import { Polled } from '../poll.js' */
/** @import { ViewProps } from '../route.js' */

/** @param {ViewProps} props */
export function Partitions({ mirror }) {
  /** @type {Polled<api.Status>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}`), 5000);
  return page('Partitions', `Mirror ${mirror}. Select a partition to see its history on both clusters.`, loaded(polled, (st) => card('', partitionTable(st.partitions))));
}

/** @param {api.History} history */
function explanation({ failback, sourceError, source, local }) {
  if (sourceError) return notice('warn', el('strong', 'The source’s history is unavailable. '), visible(sourceError));
  if (!failback) return notice('info', `This partition is a read-only mirror, up to ${count(Math.max(source.end - local.end, 0), 'record')} behind the source.`);
  if (failback.refused) return notice('fail', el('strong', 'A failback would be rejected. '), visible(failback.refused));
  const onlyThere = source.end > failback.cutAt && ` Offsets ${offsets(failback.cutAt, source.end)} of the source are not here.`;
  if (failback.cutAt >= failback.logEnd) return notice('info', 'A failback would truncate nothing.', onlyThere);
  return notice('warn', el('strong', `The logs diverge at offset ${number(failback.cutAt)}. `),
    `A failback would move ${count(failback.records, 'record')} (${bytes(failback.bytes)}) to the vault of broker ${failback.node}.`, onlyThere, ' ',
    link('Preview the failback', 'operations', { op: 'failback' }));
}

/** @param {string} cluster @param {api.LogHistory} log */
const epochRows = (cluster, log) => log.epochs.map((e) => ({ ...e, cluster, timeline: log.timelines.findLast((t) => t.firstEpoch <= e.epoch)?.id ?? '' }));

/** @param {ViewProps} props */
export function History({ session, mirror, query }) {
  const topic = query.get('topic') ?? '';
  const partition = query.get('partition') ?? '';
  /** @type {Polled<[api.History, import('../api.js').Gathered<api.VaultEntry>]>} */
  const polled = usePoll(() => Promise.all([get(url`mirrors/${mirror}/history?topic=${topic}&partition=${partition}`), gather(session, 'vault', 'entries')]), 10_000);
  return page(`${topic}-${partition}`, ['Partition history of topic ', link(topic, 'topic', { name: topic }), ` in mirror ${mirror}`], loaded(polled, ([history, vault]) => {
    const entries = vault.items.filter((e) => e.topic === topic && e.partition === Number(partition)).sort((a, b) => b.at - a.at);
    return [
      explanation(history), partial(vault.missing),
      card('Leader epochs and timelines', historyPlot(history, entries)),
      card('In the vault', entryTable(entries, ifComplete('The vault holds nothing of this partition.', vault.missing))),
      card('Epochs', table('epochs', [...epochRows('Source', history.source), ...epochRows('This cluster', history.local)], 'No epoch has records.', [
        ['Cluster', (e) => e.cluster], ['Leader epoch', (e) => e.epoch, (e) => e.epoch], ['Offsets', (e) => e.from, (e) => offsets(e.from, e.to)], ['Timeline', (e) => e.timeline],
      ])),
    ];
  }));
}
