// What a return or a restore changes at Kafka, and the harms that the operator can accept.
import { bytes, count, duration, number, visible } from '../format.js';
import { previewRows, table } from '../ui/table.js';
import { badge, el } from '../ui/widgets.js';
/** @import { OutcomeChange, OutcomeDifference } from 'api' */
/** @import { Field, Harm } from './flow.js' */

const namesShown = 3;

/** @param {string[]} all */
export const names = (all) => (all.length > namesShown ? `${all.slice(0, namesShown).join(', ')} and ${number(all.length - namesShown)} more` : all.join(', '));

/** @param {OutcomeChange[]} changes */
const topicsOf = (changes) => [...new Set(changes.flatMap((c) => c.topic ?? []))];

/** @param {OutcomeChange} change @param {string[]} accepted */
const blocks = ({ harm, topic }, accepted) => harm !== undefined && !accepted.includes(harm) && !accepted.includes(`${harm}:${topic}`);

/** For the harms that only a blocker or a halt names, such as unrehearsed:orders or mismatch. @type {Field} */
export const acceptField = { name: 'accept', more: true, label: 'Accept: the names that a blocker or a halt gives after --accept (comma-separated)' };

/**
 * The harms that block a plan. Each is accepted only for the topics that the preview shows.
 * @param {OutcomeDifference | undefined} difference @param {string[]} accepted @returns {Harm[]}
 */
export const harmsOf = (difference, accepted) => [...Map.groupBy(difference?.changes.filter((c) => blocks(c, accepted)) ?? [], (c) => c.harm)].map(([harm, changes]) => (topicsOf(changes).length > 0
  ? { label: `Accept ${harm} for ${names(topicsOf(changes))}`, names: topicsOf(changes).map((topic) => `${harm}:${topic}`) }
  : { label: `Accept ${harm}`, names: [`${harm}`] }));

/** The sentence with which a confirmation repeats what has been accepted. @param {string[]} accepted */
export const acceptance = (accepted) => accepted.length > 0 && `You accept ${visible(names(accepted))}.`;

/** @param {OutcomeDifference['cost']} cost */
function costText({ ms, diskBytes, padding, endless }) {
  const outrun = endless ? ' That is without new writes; at their present rate it never ends.' : '';
  const padded = padding > 0 ? `, including ${count(padding, 'empty record')} that raise the log starts and are deleted as they are written` : '';
  return `It takes about ${duration(Math.max(ms, 1000))} and needs ${bytes(diskBytes)} of disk space at Kafka${padded}.${outrun}`;
}

/** Shows a change that several topics share once. @param {OutcomeDifference | undefined} difference @param {string[]} accepted */
export function differenceDetails(difference, accepted) {
  if (!difference) return undefined;
  const rows = [...Map.groupBy(difference.changes, (c) => `${blocks(c, accepted)} ${c.text}`).values()];
  /** @param {OutcomeChange[]} changes */
  const harm = ([c]) => c.harm && (blocks(c, accepted) ? badge('fail', c.harm) : badge('warn', `${c.harm}, accepted`));
  return [
    rows.length > 0 && table('changes at Kafka', rows, '', [
      ['Topic', (all) => topicsOf(all).join(', '), (all) => names(topicsOf(all))], ['Afterwards at Kafka', ([c]) => c.text], ['Harm', ([c]) => c.harm ?? '', harm],
    ], previewRows),
    difference.cost.diskBytes > 0 && el('p', costText(difference.cost)),
  ];
}

/** The commands for Kafka's administrator, with the optional ones. @param {{ grants?: string[] }} plan */
export const grantList = ({ grants }) => grants && el('', 'A Kafka administrator provides what is missing with:', grants.map((command) => el('code.command', visible(command))));
