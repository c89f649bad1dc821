// Pieces of a mirror's status that several views show.
import { duration, number } from '../format.js';
import { table } from './table.js';
import { badge, el, link, prose, remedy } from './widgets.js';
/** @import { Note, PartitionStatus } from 'api' */

const levels = ['fail', 'warn', 'pass'];

/** The items of `mirror check`, worst first. @param {Note[]} notes */
export const checkList = (notes) => el('ul.checks', notes.toSorted((a, b) => levels.indexOf(a.level) - levels.indexOf(b.level)).map((n) =>
  el('li', badge(n.level, n.accepted ? 'accepted' : n.level), el('strong', n.area), el('', prose(n.detail), n.fix && remedy(n.fix)))));

/** @param {{ topic: string, partition: number }} p */
export const partitionName = (p) => `${p.topic}-${p.partition}`;

/** @param {{ topic: string, partition: number }} p @param {string} [mirror] */
export const historyLink = (p, mirror) => link(partitionName(p), 'history', { ...(mirror && { mirror }), topic: p.topic, partition: p.partition });

/** @param {PartitionStatus} p @returns {[string, string]} the tone and the label */
export function stateOf(p) {
  if (p.notWritable) return ['fail', 'Not writable'];
  if (p.promotion) return [p.reason ? 'warn' : 'info', 'Failed over'];
  if (p.kept) return ['info', 'Kept copy'];
  return [p.state === 'FAILED' ? 'fail' : p.state === 'MIRRORING' && !p.reason && !p.stale ? 'pass' : 'warn', p.state];
}

/** @param {PartitionStatus} p @param {'records' | 'ms'} field */
const lossOf = (p, field) => (p.kept ? 0 : p.loss?.known ? p.loss[field] : -1);

/** The source's records that were not here when it was last seen, or -1. @param {PartitionStatus} p */
export const missingOf = (p) => p.oldSource?.unmirrored ?? lossOf(p, 'records');

/** A number that rests on the source's end, and may have grown if that is stale. @param {number} n @param {boolean} [stale] */
export const atLeast = (n, stale) => (stale && n > 0 ? `${number(n)} or more` : number(stale ? -1 : n));

/** @param {PartitionStatus[]} partitions @param {boolean} [brief] shows only the codes of reasons that the page states elsewhere */
export const partitionTable = (partitions, brief) => table('partitions', partitions, 'This mirror has no partitions yet.', [
  ['Partition', partitionName, historyLink],
  ['State', (p) => stateOf(p)[1], (p) => badge(...stateOf(p))],
  ['Source end', (p) => p.srcEnd, (p) => (p.stale && p.srcEnd >= 0 ? `${number(p.srcEnd)} when last seen` : number(p.srcEnd))],
  ['End here', (p) => p.end],
  ['Missing', missingOf, (p) => atLeast(missingOf(p), p.stale)],
  ['Recovery point', (p) => lossOf(p, 'ms'), (p) => duration(lossOf(p, 'ms'))],
  ['Reason', (p) => (p.notWritable ?? p.reason ?? '').replace(brief ? /: .*/s : /^$/, '')],
]);
