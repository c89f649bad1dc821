import { h } from '../lib/preact.js';
import { useState } from '../lib/hooks.js';
import { gather, get } from '../api.js';
import { visible } from '../format.js';
import { usePoll } from '../poll.js';
import { href } from '../route.js';
import { bound, el, ifComplete, loaded, partial } from './widgets.js';
/** @import { Group, Session, TopicList, VaultEntry } from 'api' */
/** @import { Gathered } from '../api.js' */

/** @typedef {{ kind: string, name: string, to: string }} Target */

/** @param {Session} session */
async function loadTargets(session) {
  /** @type {[TopicList, Gathered<Group>, Gathered<VaultEntry>]} */
  const [topics, groups, vault] = await Promise.all([get('topics'), gather(session, 'groups'), gather(session, 'vault', 'entries')]);
  return {
    missing: [...groups.missing, ...vault.missing],
    targets: [
      ...session.mirrors.map((name) => ({ kind: 'Mirror', name, to: href('overview', { mirror: name }) })),
      ...topics.items.map(({ name }) => ({ kind: 'Topic', name, to: href('topic', { name }) })),
      ...groups.items.map(({ name }) => ({ kind: 'Group', name, to: href('group', { name }) })),
      ...vault.items.map(({ id, node }) => ({ kind: 'Vault entry', name: id, to: href('entry', { id, node }) })),
    ],
  };
}

/** @param {HTMLDialogElement | null} dialog */
const showModal = (dialog) => dialog?.showModal();

/** @param {{ session: Session, pages: Target[], onClose: () => void }} props */
export function Search({ session, pages, onClose }) {
  const [text, setText] = useState('');
  const [position, setPosition] = useState(0);
  const polled = usePoll(() => loadTargets(session), Infinity);
  const found = [...pages, ...polled.data?.targets ?? []].filter((t) => t.name.toLowerCase().includes(text.toLowerCase())).slice(0, 12);
  const open = (/** @type {Target} */ target) => {
    location.hash = target.to;
    onClose();
  };
  const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
    const step = { ArrowDown: 1, ArrowUp: found.length - 1, Enter: 0 }[e.key];
    if (step === undefined || found.length === 0) return;
    e.preventDefault();
    if (e.key === 'Enter') open(found[position]);
    else setPosition((position + step) % found.length);
  };
  return h('dialog', { ref: showModal, onClose, closedby: 'any', 'aria-label': 'Search' },
    h('input', {
      role: 'combobox', 'aria-label': 'Search', 'aria-expanded': true, 'aria-controls': 'results', 'aria-activedescendant': `result-${position}`,
      placeholder: 'Pages, mirrors, topics, groups, vault entries', onKeyDown,
      ...bound(text, (value) => {
        setText(value);
        setPosition(0);
      }),
    }),
    h('ul', { id: 'results', role: 'listbox' }, found.map((t, i) => h('li', { id: `result-${i}`, role: 'option', 'aria-selected': i === position, onClick: () => open(t) },
      el('span.grow', visible(t.name)), el('span.muted', t.kind)))),
    loaded(polled, ({ missing }) => [partial(missing), found.length === 0 && el('p.empty', ifComplete('Nothing matches.', missing))]));
}
