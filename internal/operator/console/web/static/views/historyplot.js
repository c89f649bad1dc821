// Draws both logs and the vault's entries on one offset axis: a CSS grid with a column between each two boundaries.
import { h } from '../lib/preact.js';
import { count, number, offsets } from '../format.js';
import { href } from '../route.js';
import { el } from '../ui/widgets.js';
/** @import { History, LogHistory, VaultEntry } from 'api' */

/** @typedef {{ from: number, to: number, text: string, style: string, link?: string }} Bar */
/** @typedef {{ label: string, bars: Bar[] }} Lane */

const epochColours = 5;
const entriesShown = 6;

/** @param {string} label @param {LogHistory} log @param {number[]} epochs all that are drawn @returns {Lane[]} */
function lanesOf(label, log, epochs) {
  const start = Math.max(log.start, 0);
  return [
    {
      label, bars: [
        { from: start, to: log.epochs[0]?.from ?? log.end, text: log.epochs.length > 0 ? 'Older epochs' : 'As last recorded', style: 'unknown' },
        ...log.epochs.map((e) => ({ ...e, text: `Epoch ${e.epoch}`, style: `epoch-${epochs.indexOf(e.epoch) % epochColours}` })),
      ],
    },
    {
      label: '', bars: log.timelines.map((t, i) => ({
        from: Math.max(t.firstOffset, start), to: Math.min(log.timelines[i + 1]?.firstOffset ?? log.end, log.end), text: `Timeline ${t.id}`, style: i === 0 ? 'timeline' : 'timeline later',
      })),
    },
  ];
}

/** @param {History} history @param {(VaultEntry & { node: number })[]} entries newest first */
export function historyPlot({ source, local, failback }, entries) {
  const epochs = [...new Set([...source.epochs, ...local.epochs].map((e) => e.epoch))].sort((a, b) => a - b);
  const diverged = failback && failback.cutAt >= 0 && failback.cutAt < failback.logEnd ? failback : undefined;
  /** @type {Lane[]} */
  const lanes = [
    ...lanesOf('Source', source, epochs), ...lanesOf('This cluster', local, epochs),
    ...diverged ? [{ label: 'Failback', bars: [{ from: diverged.cutAt, to: local.end, text: `Would truncate ${count(diverged.records, 'record')}`, style: 'truncated' }] }] : [],
    ...entries.slice(0, entriesShown).map((e) => ({
      label: `Vault, broker ${e.node}`,
      bars: [{ from: e.from, to: e.to, text: `${count(e.records, 'record')} of epoch ${e.epochs?.map((x) => x.epoch).join(', ')}`, style: 'saved', link: href('entry', { id: e.id, node: e.node }) }],
    })),
  ].map((lane) => ({ ...lane, bars: lane.bars.filter((b) => b.from < b.to) }));
  const edges = [...new Set(lanes.flatMap((lane) => lane.bars.flatMap((b) => [b.from, b.to])))].sort((a, b) => a - b);
  if (edges.length === 0) return el('p.empty', 'There are no records to show.');
  const column = (/** @type {number} */ offset) => edges.indexOf(offset) + 2;
  const widths = edges.slice(1).map((to, i) => `minmax(7rem, ${Math.log10(to - edges[i]) + 1}fr)`);
  return [
    el('.scroll', h('div', { class: 'plot', style: { gridTemplateColumns: `8rem ${widths.join(' ')} auto` } },
      edges.map((offset) => h('div', { class: offset === diverged?.cutAt ? 'tick diverges' : 'tick', style: { gridRow: `1 / ${lanes.length + 3}`, gridColumn: `${column(offset)}` } },
        el('span', offset === diverged?.cutAt && 'Diverges'), el('span', number(offset)))),
      lanes.map(({ label, bars }, i) => [
        h('strong', { style: { gridRow: `${i + 2}`, gridColumn: '1' } }, label),
        bars.map((b) => h(b.link ? 'a' : 'div', {
          class: `bar ${b.style}`, href: b.link, title: `${b.text}: offsets ${offsets(b.from, b.to)}`,
          style: { gridRow: `${i + 2}`, gridColumn: `${column(b.from)} / ${column(b.to)}` },
        }, b.text)),
      ]),
      h('span', { class: 'axis', style: { gridRow: `${lanes.length + 2}` } }, 'Offset'))),
    el('small.muted', 'Widths are logarithmic, so that short ranges stay visible. Each failover starts a timeline. Records are the same where timeline, epoch and offset agree.'),
  ];
}
