import { h } from '../lib/preact.js';
import { useState } from '../lib/hooks.js';
import { number, visible } from '../format.js';
import { currentRoute, remember } from '../route.js';
import { bound, button, el } from './widgets.js';

/**
 * A title, the value to sort and filter by, and optionally how to show it.
 * @template T @typedef {[string, (row: T) => string | number, ((row: T) => import('preact').ComponentChildren)?]} Column
 */
/** @template T @typedef {{ name: string, rows: T[], columns: Column<T>[], empty: string, pageSize: number }} TableProps */

/** The rows of a table in a preview, which must fit the screen. */
export const previewRows = 8;
const filterFrom = 9;
const collator = new Intl.Collator('en', { numeric: true });

/** @param {string | number} a @param {string | number} b */
const compare = (a, b) => (typeof a === 'number' && typeof b === 'number' ? a - b : collator.compare(String(a), String(b)));

/** @template T @param {T} row @param {Column<T>} column */
function cell(row, [, valueOf, show]) {
  const value = valueOf(row);
  if (typeof value === 'number') return el('td.number', show ? show(row) : number(value));
  return el(value.length > 40 ? 'td.long' : 'td', show ? show(row) : visible(value));
}

/** @template T @param {TableProps<T>} props */
function Table({ name, rows, columns, empty, pageSize }) {
  const [filter, setFilter] = useState(currentRoute().query.get(name) ?? '');
  const [sort, setSort] = useState({ by: -1, sign: 1 });
  const [wanted, setPage] = useState(0);
  if (rows.length === 0) return el('p.empty', empty);
  const needle = filter.toLowerCase();
  const found = rows.filter((row) => !needle || columns.some(([, valueOf]) => String(valueOf(row)).toLowerCase().includes(needle)));
  if (sort.by >= 0) found.sort((a, b) => sort.sign * compare(columns[sort.by][1](a), columns[sort.by][1](b)));
  const last = Math.max(Math.ceil(found.length / pageSize) - 1, 0);
  const page = Math.min(wanted, last);
  const head = columns.map(([title, valueOf], by) => h('th', {
    class: typeof valueOf(rows[0]) === 'number' ? 'number' : undefined,
    'aria-sort': sort.by === by ? (sort.sign > 0 ? 'ascending' : 'descending') : undefined,
  }, button(title, () => setSort({ by, sign: sort.by === by ? -sort.sign : 1 }))));
  return el('.stack.tight',
    (rows.length >= filterFrom || filter) && el('.row',
      h('input', {
        type: 'search', placeholder: `Filter ${name}`, 'aria-label': `Filter ${name}`,
        ...bound(filter, (text) => {
          setFilter(text);
          setPage(0);
          remember(name, text);
        }),
      }),
      el('span.muted.grow', `${number(found.length)} of ${number(rows.length)}`),
      last > 0 && [button('Previous', () => setPage(page - 1), page === 0), `Page ${page + 1} of ${last + 1}`, button('Next', () => setPage(page + 1), page === last)]),
    el('.scroll', h('table', { 'aria-label': name }, el('thead', el('tr', head)),
      el('tbody', found.slice(page * pageSize, (page + 1) * pageSize).map((row) => el('tr', columns.map((c) => cell(row, c))))))),
    found.length === 0 && el('p.empty', 'Nothing matches the filter.'));
}

/**
 * A table that sorts, filters and pages. Its filter is kept in the address under `name`.
 * @template T @param {string} name @param {T[]} rows @param {string} empty @param {Column<T>[]} columns @param {number} [pageSize]
 */
export const table = (name, rows, empty, columns, pageSize = 50) => h(/** @type {typeof Table<T>} */ (Table), { key: name, name, rows, columns, empty, pageSize });
