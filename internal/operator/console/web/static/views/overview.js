import { h } from '../lib/preact.js';
import { gather, get, messageOf, url } from '../api.js';
import { count } from '../format.js';
import { usePoll } from '../poll.js';
import { Archive } from '../ui/archive.js';
import { checkList, partitionTable } from '../ui/mirrorparts.js';
import { causeList, primaryFacts, situationBanner } from '../ui/situation.js';
import { Ago, badge, card, el, ifComplete, link, loaded, notice, page, paragraphs, partial } from '../ui/widgets.js';
import { Trends } from './trends.js';
/** @import { Cause, Cluster, Event, Status, Summary } from 'api' */
/** @import { Polled } from '../poll.js' */
/** @import { ViewProps } from '../route.js' */

/** @param {{ causes: Cause[] }} props */
function Problems({ causes }) {
  /** @type {Polled<Cluster>} */
  const polled = usePoll(() => get('cluster'), 5000);
  const cluster = polled.stale ? undefined : polled.data;
  const down = cluster ? cluster.nodes.length - cluster.brokers.length : 0;
  const ofCluster = [
    polled.stale && `The state of this cluster is unknown: ${messageOf(polled.error ?? 'the node is slow to respond')}`,
    down > 0 && link(`${count(down, 'broker')} down`, 'brokers'),
    cluster?.leaderless?.length && link(`${count(cluster.leaderless.length, 'partition')} without a leader`, 'brokers'),
  ].filter(Boolean);
  return causes.length + ofCluster.length > 0 && card('Problems', causeList(causes), ofCluster.map((text) => notice('fail', text)));
}

/** @param {ViewProps} props */
function LastRuns({ session, mirror }) {
  /** @type {Polled<import('../api.js').Gathered<Event>>} */
  const polled = usePoll(() => gather(session, url`events?mirror=${mirror}&kind=DRILL&kind=VERIFIED&kind=VERIFY_DIFFERS`, 'events'), 10_000);
  return loaded(polled, ({ items, missing }) => [partial(missing), [['drill', 'DRILL', 'drill'], ['verification', 'VERIF', 'verify']].map(([name, prefix, op]) => {
    const last = items.filter((e) => e.kind.startsWith(prefix)).sort((a, b) => a.at - b.at).at(-1);
    return card(`Last ${name}`,
      last ? [el('.row', el('strong', h(Ago, { at: last.at })), last.kind === 'VERIFY_DIFFERS' && badge('fail', 'Differences')), paragraphs([last.message])]
        : el('p.muted', ifComplete('None on record.', missing)),
      link(`Start a ${name}`, 'operations', { op }));
  })]);
}

/** The readiness items that the situation and the archive's card have not stated. @param {Status} status */
const otherItems = ({ readiness, situation }) => readiness?.filter((n) => n.level !== 'fail' && n.area !== 'archive' && !situation?.causes?.some((c) => c.detail === n.detail)) ?? [];

/** @param {ViewProps} props */
export function Overview(props) {
  /** @type {Polled<Summary>} */
  const polled = usePoll(() => get(url`mirrors/${props.mirror}/summary`), 2000);
  const status = polled.data?.status;
  return page(`Mirror ${props.mirror}`, status && [`Source cluster ${status.sourceClusterId || 'not reached yet'} · updated `, h(Ago, { at: polled.at })],
    loaded(polled, (summary) => {
      const { situation, state, partitions } = summary.status;
      return [
        situation && !polled.stale ? situationBanner(situation, !props.session.readOnly) : el('section.hero.plain', el('p.headline', 'Unknown: there is no current report')),
        h(Problems, { causes: situation?.causes ?? [] }),
        situation?.primary && card('Clients', primaryFacts(situation.primary), link('Who has arrived', 'clients')),
        h(Trends, { ...props, summary }),
        !state.startsWith('STOP') && el('.columns', card('Readiness', checkList(otherItems(summary.status))), el('.stack', h(LastRuns, props))),
        h(Archive, {}),
        card('Partitions, worst first', partitionTable(partitions, true), link(`All ${count(summary.partitions, 'partition')}`, 'partitions')),
      ];
    }));
}
