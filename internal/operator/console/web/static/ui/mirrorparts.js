// Pieces of a mirror's status that several views show.
import { duration } from '../format.js';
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
function stateOf(p) {
  if (p.notWritable) return ['fail', 'Not writable'];
  if (p.promotion) return [p.reason ? 'warn' : 'info', 'Failed over'];
  if (p.kept) return ['info', 'Kept copy'];
  return [p.state === 'FAILED' ? 'fail' : p.state === 'MIRRORING' && !p.reason ? 'pass' : 'warn', p.state];
}

/** @param {PartitionStatus} p @param {'records' | 'ms'} field */
const lossOf = (p, field) => (p.kept ? 0 : p.loss?.known ? p.loss[field] : -1);

/** @param {PartitionStatus[]} partitions @param {boolean} [brief] shows only the codes of reasons that the page states elsewhere */
export const partitionTable = (partitions, brief) => table('partitions', partitions, 'This mirror has no partitions yet.', [
  ['Partition', partitionName, historyLink],
  ['State', (p) => stateOf(p)[1], (p) => badge(...stateOf(p))],
  ['Source end', (p) => p.srcEnd],
  ['End here', (p) => p.end],
  ['Missing', (p) => p.oldSource?.unmirrored ?? lossOf(p, 'records')],
  ['Recovery point', (p) => lossOf(p, 'ms'), (p) => duration(lossOf(p, 'ms'))],
  ['Reason', (p) => (p.notWritable ?? p.reason ?? '').replace(brief ? /: .*/s : /^$/, '')],
]);
