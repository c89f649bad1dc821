// What is happening, what is at risk and what to do next, as the node has worked it out.
import { count, visible } from '../format.js';
import { badge, el, facts, folded, linkButton, prose, remedy } from './widgets.js';
/** @import { Cause, Primary, Situation, WayBack } from 'api' */

/** The buttons of the operations that a situation offers. @type {Record<string, string>} */
const labels = {
  drill: 'Run a drill', failover: 'Fail over…', switchover: 'Switch over…', failback: 'Fail back…', rollback: 'Undo the failover…',
  return: 'Return to Kafka…', 'resume-return': 'Resume…', 'abort-return': 'Abort…', fence: 'Fence Kafka…', restore: 'Open the history',
};

/** @param {string} op @param {Situation} situation */
function operationButton(op, { state, suggested, operations }) {
  let label = labels[op];
  if (op === 'resume-return' && state !== 'halted') label = 'Cut over…';
  if (op === 'return' && operations.length === 1) label = 'Return to a new Kafka…'; // the source is down
  return label && el(op === suggested ? 'span.suggested' : 'span', op === 'restore' ? linkButton(label, 'restore') : linkButton(label, 'operations', { op }));
}

/** @param {WayBack} way */
const wayBack = ({ summary, steps }) => el('', visible(summary), el('ol', steps.map((s) => el('li', visible(s.text), el('code.command', visible(s.command))))));

/** @param {WayBack[]} ways */
const waysBack = (ways) => ways.length > 0 && [el('dt', 'Way back'),
  el('dd', ways.filter((w) => w.recommended).map(wayBack), folded('Other ways', ways.filter((w) => !w.recommended).map(wayBack)))];

/** @param {Situation} situation @param {boolean} mayOperate */
export const situationBanner = (situation, mayOperate) => el(`section.hero.${situation.level}`,
  el('p.headline', visible(situation.happening)),
  el('dl.advice',
    el('dt', 'At risk'), el('dd', visible(situation.risk)),
    el('dt', 'Next'), el('dd', visible(situation.next), situation.command && el('code.command', visible(situation.command))),
    waysBack(situation.waysBack ?? [])),
  Boolean(situation.waiting) && el('.row', el('span.suggested', linkButton('Review the waiting records', 'review'))),
  mayOperate && situation.operations.length > 0 && el('.row', situation.operations.map((op) => operationButton(op, situation))));

/** @param {Cause[]} causes */
export const causeList = (causes) => el('ul.checks', causes.map((c) =>
  el('li', badge(c.level, c.level), el('strong', visible(c.subject)), el('', prose(c.detail), c.fix && remedy(c.fix)))));

/** @param {number} n @param {string} noun */
const atLeastOf = (n, noun) => (n > 0 ? `at least ${count(n, noun)}` : `an unknown number of ${noun}s`);

/** `written` is unknown if a leader has not reported, and then it may have clients too. @param {Primary} primary */
export const primaryFacts = ({ addresses, producers, consumers, written, silentNodes }) => facts({
  ...Object.fromEntries(addresses.map((a) => [`bootstrap.servers of listener ${a.listener} (${a.protocol})`, el('code.command', a.bootstrap)])),
  'Connected and active': written < 0 || silentNodes ? `${atLeastOf(producers, 'producer')}, ${atLeastOf(consumers, 'consumer')}`
    : `${count(producers, 'producer')}, ${count(consumers, 'consumer')}`,
  'Written since the failover': written < 0 ? 'unknown' : `up to ${count(written, 'record')}`,
});
