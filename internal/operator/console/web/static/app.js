// The shell: sign-in, navigation, theme and keyboard shortcuts.
import { h, render } from './lib/preact.js';
import { useEffect, useState } from './lib/hooks.js';
import { ApiError, get, hasToken, switchToken } from './api.js';
import { usePoll } from './poll.js';
import { href, useRoute } from './route.js';
import { Search } from './ui/search.js';
import { badge, bound, button, card, el, focus, form, link, loaded, notice, page } from './ui/widgets.js';
import { Brokers } from './views/brokers.js';
import { Clients } from './views/clients.js';
import { Entry } from './views/entry.js';
import { Events } from './views/events.js';
import { Group, Groups } from './views/groups.js';
import { History, Partitions } from './views/history.js';
import { Operations } from './views/operations.js';
import { Overview } from './views/overview.js';
import { Restore } from './views/restore.js';
import { Review } from './views/review.js';
import { Topic, Topics } from './views/topics.js';
import { Vault } from './views/vault.js';
/** @import { Session } from 'api' */

/**
 * The first view of a section is its start page. `key` follows "g" as a shortcut.
 * @type {{ title: string, key: string, ofMirror?: boolean, views: Record<string, import('preact').FunctionComponent<import('./route.js').ViewProps>> }[]}
 */
const sections = [
  { title: 'Overview', key: 'o', ofMirror: true, views: { overview: Overview, review: Review } },
  { title: 'Partitions', key: 'p', ofMirror: true, views: { partitions: Partitions, history: History } },
  { title: 'Clients', key: 'a', ofMirror: true, views: { clients: Clients } },
  { title: 'History', key: 'h', ofMirror: true, views: { restore: Restore } },
  { title: 'Operations', key: 'f', ofMirror: true, views: { operations: Operations } },
  { title: 'Brokers', key: 'b', views: { brokers: Brokers } },
  { title: 'Topics', key: 't', views: { topics: Topics, topic: Topic } },
  { title: 'Groups', key: 'c', views: { groups: Groups, group: Group } },
  { title: 'Events', key: 'e', views: { events: Events } },
  { title: 'Vault', key: 'v', views: { vault: Vault, entry: Entry } },
];

/** @param {typeof sections[0]} section */
const startOf = (section) => href(Object.keys(section.views)[0]);

/** @param {() => void} search */
function useShortcuts(search) {
  useEffect(() => {
    let previous = '';
    const onKey = (/** @type {KeyboardEvent} */ e) => {
      if (e.ctrlKey || e.metaKey || e.altKey || (e.target instanceof Element && e.target.matches('input, select, textarea'))) return;
      const section = previous === 'g' && sections.find((s) => s.key === e.key);
      previous = e.key;
      if (section) location.hash = startOf(section);
      if (e.key === '/') {
        e.preventDefault();
        search();
      }
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
}

function ThemeChoice() {
  const [theme, setTheme] = useState(document.documentElement.dataset.theme ?? '');
  const choose = (/** @type {string} */ value) => {
    localStorage.setItem('tidemark.theme', value);
    document.documentElement.dataset.theme = value;
    setTheme(value);
  };
  return h('select', { 'aria-label': 'Theme', ...bound(theme, choose) }, ['System', 'Light', 'Dark'].map((value) => h('option', { value }, `${value} theme`)));
}

const brand = () => el('.brand', h('img', { src: 'static/icon.svg', alt: '', width: 26, height: 26 }), 'Tidemark');

const noMirror = () => page('No mirror yet', 'This cluster is not a standby of another.',
  card('Create one', el('code.command', 'tidemark mirror create standby --source kafka1:9092')));

/** @param {{ session: Session, connected: boolean }} props */
function Shell({ session, connected }) {
  const { view, query, visit } = useRoute();
  const [searching, setSearching] = useState(false);
  useShortcuts(() => setSearching(true));
  const section = sections.find((s) => Object.hasOwn(s.views, view));
  const mirror = query.get('mirror') ?? session.mirrors[0] ?? '';
  useEffect(() => {
    document.title = `${section?.title ?? 'Not found'} · Tidemark`;
    scrollTo(0, 0);
  }, [visit]);
  const links = (/** @type {boolean} */ ofMirror) => sections.filter((s) => Boolean(s.ofMirror) === ofMirror).map((s) =>
    h('a', { href: startOf(s), 'aria-current': s === section ? 'page' : undefined, title: `Shortcut: g, then ${s.key}` }, s.title));
  return el('.shell',
    el('nav', brand(),
      h('button', { class: 'row', onClick: () => setSearching(true) }, el('span.grow', 'Search'), el('kbd', '/')),
      el('h3', 'Mirror'),
      session.mirrors.length > 1 && h('select', { 'aria-label': 'Mirror', ...bound(mirror, (name) => location.assign(href('overview', { mirror: name }))) },
        session.mirrors.map((name) => el('option', name))),
      links(true), el('h3', 'Cluster'), links(false),
      el('footer.stack.tight',
        el('.row', badge(!connected ? 'fail' : session.notReady ? 'warn' : 'pass', connected ? `Node ${session.nodeId}` : 'Disconnected'), session.readOnly && badge('plain', 'Read-only')),
        el('small.muted', `Cluster ${session.clusterId}`), h(ThemeChoice, null), hasToken() && button('Sign out', () => switchToken(null)))),
    h('main', { key: `${visit} ${mirror}`, tabIndex: -1, ref: focus },
      session.notReady && notice('warn', el('strong', `Node ${session.nodeId} is not ready, so what it shows of the cluster may be out of date. `),
        `Cause: ${session.notReady}.`),
      !section ? page('Page not found', link('Go to the overview', 'overview'))
        : section.ofMirror && !mirror ? noMirror() : h(section.views[view], { session, mirror, query })),
    searching && h(Search, { session, pages: sections.map((s) => ({ kind: 'Page', name: s.title, to: startOf(s) })), onClose: () => setSearching(false) }));
}

/** A token file's first token, which the CLI would use too. @param {string} text a token, or lines of NAME TOKEN */
const firstToken = (text) => text.trim().split(/[\r\n]/)[0].trim().split(/\s+/).at(-1) ?? '';

function SignIn() {
  const [token, setToken] = useState('');
  const onPaste = (/** @type {ClipboardEvent} */ e) => { // the field itself would join the lines
    e.preventDefault();
    setToken(firstToken(e.clipboardData?.getData('text') ?? ''));
  };
  return card('', brand(), form(() => switchToken(firstToken(token)),
    hasToken() && notice('fail', 'The node rejected this token.'),
    el('label', 'Token', h('input', { type: 'password', required: true, pattern: '[ -~]+', ref: focus, onPaste, ...bound(token, setToken) })),
    el('p.muted', 'Paste your token, or your line of the node’s http.token.file or http.read.token.file. ',
      'Of several lines, the first is used. The token is kept until you close this tab.'),
    el('button.primary', 'Sign in')));
}

function App() {
  const [rejected, setRejected] = useState(false);
  /** @type {import('./poll.js').Polled<Session>} */
  const polled = usePoll(() => get('session'), rejected ? Infinity : 5000);
  useEffect(() => setRejected(polled.error instanceof ApiError && polled.error.status === 401), [polled.error]);
  if (rejected) return el('main.centered', h(SignIn, null));
  return polled.data ? h(Shell, { session: polled.data, connected: !polled.stale }) : el('main.centered', loaded(polled, () => null));
}

document.documentElement.dataset.theme = localStorage.getItem('tidemark.theme') ?? 'System';
render(h(App, null), document.body);
