import { h } from '../lib/preact.js';
import { messageOf } from '../api.js';
import { ago, time, visible } from '../format.js';
import { useNow } from '../poll.js';
import { href } from '../route.js';
/** @import { ComponentChildren as Children } from 'preact' */

/** @typedef {'pass' | 'warn' | 'fail' | 'info' | 'plain'} Tone */

/** An element from a selector such as "p.muted". Strings become text nodes. @param {string} selector @param {...Children} children */
export function el(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  return h(tag || 'div', { class: classes.join(' ') || undefined }, ...children);
}

/** @param {string} text @param {Parameters<typeof href>} to */
export const link = (text, ...to) => h('a', { href: href(...to) }, visible(text));

/** @param {string} text @param {Parameters<typeof href>} to */
export const linkButton = (text, ...to) => h('a', { class: 'button', href: href(...to) }, text);

/** @param {string} text @param {() => void} onClick @param {boolean} [disabled] */
export const button = (text, onClick, disabled) => h('button', { type: 'button', onClick, disabled }, text);

/** @param {string} tone @param {string} text */
export const badge = (tone, text) => el(`span.badge.${tone}`, text);

/** @param {Tone} tone @param {...Children} children */
export const notice = (tone, ...children) => h('div', { class: `notice ${tone}`, role: tone === 'fail' ? 'alert' : 'status' }, ...children);

/** @param {string} title @param {...Children} children */
export const card = (title, ...children) => el('section.card', title && el('h2', title), ...children);

/** @param {string} title @param {Children} subtitle @param {...Children} children */
export const page = (title, subtitle, ...children) => el('.stack', el('header', el('h1', visible(title)), el('p.muted', subtitle)), ...children);

/** @param {string} summary @param {...Children} children */
export const folded = (summary, ...children) => el('details', el('summary', summary), el('.stack', ...children));

/** @param {Record<string, Children>} values */
export const facts = (values) => el('dl.facts', Object.entries(values).map(([name, value]) => el('', el('dt', name), el('dd', value))));

/** A node's message, in which backticks mark the commands. @param {string} text */
export const prose = (text) => visible(text).split(/`([^`]+)`/).map((part, i) => (i % 2 ? el('code.inline', part) : part));

/** A problem's remedy, which is either a command to copy or a sentence. @param {string} text */
export const remedy = (text) => (/^(tidemark |kafka-\S+\.sh )/.test(text) ? el('code.command', visible(text)) : el('.remedy', 'Fix: ', prose(text)));

/** @param {(string | undefined)[] | undefined} texts */
export const paragraphs = (texts) => texts?.map((text) => text && el('p', prose(text)));

/** @param {string[]} missing */
export const partial = (missing) => missing.length > 0 && notice('warn', el('strong', 'Incomplete: '), [...new Set(missing)].join('; '));

/** What an empty list means. It means `text` only if nothing was left out. @param {string} text @param {string[]} [missing] */
export const ifComplete = (text, missing) => (missing?.length ? 'Unknown: none was found, but the report is incomplete.' : text);

/** @param {{ at: number }} props */
export function Ago({ at }) {
  useNow();
  return h('time', { title: time(at) }, ago(at));
}

/**
 * Shows the loading, error, stale or current state of polled data.
 * @template T @param {import('../poll.js').Polled<T>} polled @param {(data: T) => Children} show
 */
export function loaded({ data, error, stale, at }, show) {
  if (data === undefined) {
    return error ? notice('fail', el('strong', 'Cannot load this view. '), messageOf(error)) : h('div', { class: 'loading', role: 'status' }, 'Loading…');
  }
  return el('.stack',
    stale && notice('warn', el('strong', 'Stale: last updated ', h(Ago, { at }), '. '), error ? messageOf(error) : 'The node is slow to respond.'),
    el(stale ? '.stack.stale' : '.stack', show(data)));
}

/** The `value` and `onInput` properties of a text field. @param {string} value @param {(value: string) => void} set */
export const bound = (value, set) => ({
  value, autocomplete: 'off', spellcheck: false,
  onInput: (/** @type {Event} */ e) => set(/** @type {HTMLInputElement} */ (e.target).value),
});

/** @param {() => void} submit @param {...Children} children */
export const form = (submit, ...children) => h('form', {
  class: 'stack',
  onSubmit: (/** @type {Event} */ e) => {
    e.preventDefault();
    submit();
  },
}, ...children);

/** Focuses an element when it appears, as its `ref`. @param {HTMLElement | null} element */
export const focus = (element) => element?.focus({ preventScroll: true });
