// A mirror's history as a line of time, with its destructive changes.
import { h } from '../lib/preact.js';
import { time, visible } from '../format.js';
import { el } from './widgets.js';
/** @import { DestructiveChange, MirrorHistory } from 'api' */

const ticks = [0, 0.25, 0.5, 0.75, 1];

/** @param {DestructiveChange} change */
export const changeSubject = (change) => change.topic ?? change.group ?? 'ACLs';

/**
 * @param {MirrorHistory} history @param {number} chosen a time, or NaN
 * @param {(change: DestructiveChange) => string} linkOf @param {(at: number) => void} choose
 */
export function timeAxis({ from, now, changes }, chosen, linkOf, choose) {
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
    h('div', { class: 'span', onClick, title: 'Choose a time to restore' }, chosen >= from && h('i', { class: 'chosen', style: at(chosen) })),
    el('.labels', ticks.map((part) => el('span', part === 1 ? 'now' : time(from + part * span).slice(span > 43_200_000 ? 5 : 11, -4)))));
}
