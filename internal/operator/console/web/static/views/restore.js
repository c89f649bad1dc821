// How far back the history reaches, what has been destroyed, and the ways to restore it.
import { h } from '../lib/preact.js';
import { useState } from '../lib/hooks.js';
import { ApiError, get, url } from '../api.js';
import { bytes, count, duration, time } from '../format.js';
import { Flow } from '../operations/flow.js';
import { abortRestore, discard, exactTime, restores, unfinishedNotice } from '../operations/restore.js';
import { ended, progressOf } from '../operations/return.js';
import { usePoll } from '../poll.js';
import { href } from '../route.js';
import { Archive } from '../ui/archive.js';
import { previewRows, table } from '../ui/table.js';
import { changeSubject, gapCause, timeAxis } from '../ui/timeaxis.js';
import { card, el, facts, ifComplete, link, loaded, notice, page, paragraphs } from '../ui/widgets.js';
/** @import { DestructiveChange, MirrorHistory, ReturnStatus } from 'api' */
/** @import { Polled } from '../poll.js' */
/** @import { ViewProps } from '../route.js' */

/** The restore that undoes a change. @param {DestructiveChange} c */
const undoing = (c) => ({ at: exactTime(c.before), topic: c.topic, group: c.group, how: c.topic ? 'copy' : c.group ? 'offsets' : 'acls' });

/** A link that chooses a time. @param {number} at @param {URLSearchParams} query */
const knownTime = (at, query) => link(time(at), 'restore', { ...Object.fromEntries(query), at: exactTime(at) });

/** @param {MirrorHistory} history @param {URLSearchParams} query */
const reach = (history, query) => [
  history.incomplete.map((text) => notice('warn', paragraphs([text]))),
  history.topics.some((t) => t.limit === 'space') && notice('warn', 'A lack of disk space has shortened the history.'),
  history.topics.some((t) => t.limit === 'error') && notice('warn', 'Removed segments could not be kept, which has shortened the history. See the nodes’ logs.'),
  history.from > 0 && card('', facts({
    'Reaches back': `${duration(history.now - history.from)} of ${duration(history.wantedMs)}`, 'Oldest time': time(history.from),
    Precision: duration(history.precisionMs), 'Disk space': bytes(history.bytes),
  }), timeAxis(history, Date.parse(query.get('at') ?? ''), (c) => href('restore', undoing(c)),
    (at) => location.assign(href('restore', { ...Object.fromEntries(query), at: exactTime(at) })))),
  history.gaps.length > 0 && card('Gaps that cannot be restored', table('gaps', history.gaps.toReversed(), '', [
    ['Last known time', (g) => g.from, (g) => knownTime(g.from, query)], ['Next known time', (g) => g.to, (g) => (g.to ? knownTime(g.to, query) : 'none yet')], ['Cause', gapCause],
  ], previewRows)),
  card('Destructive changes', table('changes', history.changes.toReversed(), ifComplete('None has been seen.', history.incomplete), [
    ['Seen', (c) => time(c.at)], ['Of', changeSubject], ['Change', (c) => c.detail], ['Size', (c) => c.size, (c) => count(c.size, c.topic ? 'record' : c.group ? 'offset' : 'ACL')], ['Action', () => '', (c) => link('Undo…', 'restore', undoing(c))],
  ], previewRows)),
];

/** @param {MirrorHistory} history @param {boolean} readOnly */
const inventory = (history, readOnly) => [
  history.restores.length > 0 && card('Copies on this cluster', table('copies', history.restores, '', [
    ['Prefix', (r) => r.prefix, (r) => link(r.prefix, 'topics', { topics: r.prefix })], ['As of', (r) => time(r.at)], ['State', (r) => r.state], ['Topics', (r) => r.topics.length],
    ['Action', () => '', (r) => !readOnly && link('Discard…', 'restore', { discard: r.prefix })],
  ])),
  card('History by topic', table('topics', history.topics, ifComplete('No topic has history.', history.incomplete), [
    ['Topic', (t) => t.topic], ['Oldest time', (t) => (t.from ? time(t.from) : 'none')], ['Configured', (t) => t.wantedMs, (t) => duration(t.wantedMs)],
    ['Disk space', (t) => t.bytes, (t) => bytes(t.bytes)], ['Shortened by', (t) => t.limit ?? ''],
  ], previewRows)),
];

/** @param {ViewProps} props */
function LatestRestore({ mirror, session }) {
  /** @type {Polled<ReturnStatus | null>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/source-restore`).catch((e) => (e instanceof ApiError && e.status === 404 ? null : Promise.reject(e))), 2000);
  return loaded(polled, (st) => st && (ended(st) ? unfinishedNotice(st, !session.readOnly)
    : notice(st.halted ? 'fail' : 'warn', el('strong', st.halted ? 'A restore at the source has halted' : 'A restore at the source is in progress'),
      paragraphs([st.halted, progressOf(st), ...st.message ?? []]), !session.readOnly && link('Abort…', 'restore', { abort: 'yes' }))));
}

/** @param {ViewProps} props */
export function Restore(props) {
  const { session, mirror, query } = props;
  const [finished, setFinished] = useState(0); // reloads the lists, which would otherwise contradict a result
  /** @type {Polled<MirrorHistory>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/restores`), 5000, finished);
  const how = Object.keys(restores).find((name) => name === query.get('how')) ?? 'copy';
  const prefix = query.get('discard');
  const other = prefix ? discard(mirror, prefix) : query.has('abort') && abortRestore(mirror);
  const kept = Object.fromEntries(['at', 'topic', 'group'].map((name) => [name, query.get(name) ?? undefined]));
  return page('History', `Restore the topics, group offsets or ACLs of mirror ${mirror} to an earlier time`,
    h(LatestRestore, { ...props, key: finished }),
    loaded(polled, (history) => reach(history, query)),
    h(Archive, {}),
    el('.tabs', Object.entries(restores).map(([name, make]) =>
      h('a', { href: href('restore', { ...kept, how: name }), 'aria-current': name === how && !other ? 'page' : undefined }, make(mirror, query).title))),
    session.readOnly ? notice('plain', 'A restore needs the admin token.') : h(Flow, { operation: other || restores[how](mirror, query), onEnd: () => setFinished(finished + 1) }),
    polled.data && inventory(polled.data, session.readOnly));
}
