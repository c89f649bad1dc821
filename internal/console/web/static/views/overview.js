import { h } from '../lib/preact.js';
import { gather, get, url } from '../api.js';
import { count, duration } from '../format.js';
import { usePoll } from '../poll.js';
import { checkList, partitionTable } from '../ui/mirrorparts.js';
import { Ago, badge, card, el, link, linkButton, loaded, notice, page, paragraphs, partial } from '../ui/widgets.js';
import { Trends } from './trends.js';
/** @import { Cluster, Event, Summary } from 'api' */
/** @import { Polled } from '../poll.js' */
/** @import { ViewProps } from '../route.js' */

/** @param {Summary} summary @param {boolean} stale @returns {[string, string]} the tone and the headline */
function verdictOf({ status, writable, partitions }, stale) {
  const items = (/** @type {string} */ level) => status.readiness?.filter((n) => n.level === level).length ?? 0;
  if (stale || !status.readiness) return ['plain', 'Unknown: there is no current report'];
  if (status.state === 'CREATED') return ['plain', 'No: this mirror has not been started'];
  if (status.state === 'STOPPED' || status.state === 'STOPPING') {
    return [writable === partitions ? 'info' : 'fail', `Failed over: ${writable} of ${count(partitions, 'partition')} writable`];
  }
  if (status.failingMs) return ['fail', `The source has been unavailable for ${duration(status.failingMs)}. If it is lost, fail over.`];
  if (items('fail') > 0) return ['fail', `Only in an emergency: ${count(items('fail'), 'check')} failed`];
  return items('warn') > 0 ? ['warn', `Yes, with ${count(items('warn'), 'warning')}`] : ['pass', 'Yes, every check passes'];
}

/** @param {Summary} summary @param {boolean} stale */
function hero(summary, stale) {
  const [tone, headline] = verdictOf(summary, stale);
  const mirroring = !['STOPPED', 'CREATED'].includes(summary.status.state);
  return el(`section.hero.${tone}`,
    el('.grow', el('h2', 'Can I fail over now?'), el('p.headline', headline), paragraphs([summary.status.loss?.statement])),
    el('.row', mirroring
      ? [linkButton('Run a drill', 'operations', { op: 'drill' }), linkButton('Fail over…', 'operations', { op: 'failover' })]
      : [linkButton('Return to Kafka…', 'operations', { op: 'return' }), linkButton('Fail back…', 'operations', { op: 'failback' })]));
}

/** @param {{ summary: Summary }} props */
function Alarms({ summary: { status, troubled } }) {
  /** @type {Polled<Cluster>} */
  const polled = usePoll(() => get('cluster'), 5000);
  const ofMirror = [
    status.reason && paragraphs([status.reason, status.wayOut]), status.switchover?.message,
    troubled > 0 && link(`Problems in ${count(troubled, 'partition')}`, 'partitions'),
  ].filter(Boolean);
  return card('Alarms', ofMirror.map((text) => notice('fail', text)), loaded(polled, (cluster) => {
    const down = cluster.nodes.length - cluster.brokers.length;
    const ofCluster = [
      down > 0 && link(`${count(down, 'broker')} down`, 'brokers'),
      cluster.leaderless?.length > 0 && link(`${count(cluster.leaderless.length, 'partition')} without a leader`, 'brokers'),
      ...(cluster.closed ?? []).map((c) => c.message),
    ].filter(Boolean);
    return ofMirror.length + ofCluster.length === 0 ? el('p.muted', 'None.') : ofCluster.map((text) => notice('fail', text));
  }));
}

/** @param {ViewProps} props */
function LastRuns({ session, mirror }) {
  /** @type {Polled<import('../api.js').Gathered<Event>>} */
  const polled = usePoll(() => gather(session, url`events?mirror=${mirror}&kind=DRILL&kind=VERIFIED&kind=VERIFY_DIFFERS`, 'events'), 10_000);
  return loaded(polled, ({ items, missing }) => [partial(missing), [['drill', 'DRILL', 'drill'], ['verification', 'VERIF', 'verify']].map(([name, prefix, op]) => {
    const last = items.filter((e) => e.kind.startsWith(prefix)).sort((a, b) => a.at - b.at).at(-1);
    return card(`Last ${name}`,
      last ? [el('.row', el('strong', h(Ago, { at: last.at })), last.kind === 'VERIFY_DIFFERS' && badge('fail', 'Differences')), paragraphs([last.message])] : el('p.muted', 'None on record.'),
      link(`Start a ${name}`, 'operations', { op }));
  })]);
}

/** @param {ViewProps} props */
export function Overview(props) {
  /** @type {Polled<Summary>} */
  const polled = usePoll(() => get(url`mirrors/${props.mirror}/summary`), 2000);
  const status = polled.data?.status;
  return page(`Mirror ${props.mirror}`, status && [`${status.state} · source cluster ${status.sourceClusterId || 'not reached yet'} · updated `, h(Ago, { at: polled.at })],
    loaded(polled, (summary) => [
      hero(summary, polled.stale),
      h(Trends, { ...props, summary }),
      el('.columns', card('Readiness', checkList(summary.status.readiness ?? [])), el('.stack', h(Alarms, { summary }), h(LastRuns, props))),
      card('Partitions, worst first', partitionTable(summary.status.partitions), link(`All ${count(summary.partitions, 'partition')}`, 'partitions')),
    ]));
}
