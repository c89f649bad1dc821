// A mirror's history as a line of time, with its gaps and destructive changes.
import { h } from '../lib/preact.js';
import { time, visible } from '../format.js';
import { el } from './widgets.js';
/** @import { DestructiveChange, HistoryGap, MirrorHistory } from 'api' */

const ticks = [0, 0.25, 0.5, 0.75, 1];

/** @param {DestructiveChange} change */
export const changeSubject = (change) => change.topic ?? change.group ?? 'ACLs';

/** @type {Record<string, string>} */
const gapCauses = {
  STANDBY_DOWN: 'The standby was down', STANDBY_STALLED: 'The standby’s process was stalled', CLOCK_JUMP: 'The standby’s clock jumped',
  SOURCE_UNREACHABLE: 'The source was unreachable', MIRROR_PAUSED: 'The mirror was not running', WRITE_FAILED: 'The history could not be written',
  NOT_STARTED: 'The standby had not reached the source yet',
};

/** @param {HistoryGap} gap */
export const gapCause = (gap) => gapCauses[gap.cause] ?? gap.cause;

/**
 * @param {MirrorHistory} history @param {number} chosen a time, or NaN
 * @param {(change: DestructiveChange) => string} linkOf @param {(at: number) => void} choose
 */
export function timeAxis({ from, now, gaps, changes }, chosen, linkOf, choose) {
  const span = Math.max(now - from, 1);
  const at = (/** @type {number} */ ms) => ({ left: `${Math.min(Math.max((ms - from) / span, 0), 1) * 100}%` });
  const onClick = (/** @type {MouseEvent} */ e) => {
    const box = /** @type {HTMLElement} */ (e.currentTarget).getBoundingClientRect();
    choose(Math.round(from + Math.min(Math.max((e.clientX - box.left) / box.width, 0), 1) * span));
  };
  return el('.timeaxis',
    el('.marks', changes.map((c) => {
      const label = visible(`${time(c.at)}, ${changeSubject(c)}: ${c.detail}`);
      return h('a', { class: 'mark', href: linkOf(c), style: at(c.at), title: label, 'aria-label': label });
    })),
    h('div', { class: 'span', onClick, title: 'Choose a time to restore' },
      gaps.map((g) => h('i', { class: 'unknown', style: { ...at(g.from), width: `${(((g.to || now) - g.from) / span) * 100}%` }, title: `Gap: ${gapCause(g)}` })),
      chosen >= from && h('i', { class: 'chosen', style: at(chosen) })),
    el('.labels', ticks.map((part) => el('span', part === 1 ? 'now' : time(from + part * span).slice(span > 43_200_000 ? 5 : 11, -4)))));
}
