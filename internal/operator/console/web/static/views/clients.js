// Which of the source's groups and producers have moved here.
import { get, url } from '../api.js';
import { time } from '../format.js';
import { usePoll } from '../poll.js';
import { table } from '../ui/table.js';
import { badge, card, el, ifComplete, link, linkButton, loaded, notice, page, paragraphs } from '../ui/widgets.js';
/** @import { Arrivals } from 'api' */

/** @param {number | undefined} ms */
const timeIfAny = (ms) => (ms ? time(ms) : '');

/** @param {Arrivals} report @param {boolean} mayFence */
function show(report, mayFence) {
  const stateBadge = (/** @type {{ state: string }} */ { state }) =>
    badge({ arrived: 'pass', missing: 'warn', 'at-source': report.failoverAt ? 'fail' : 'plain' }[state] ?? 'plain', state);
  return [
    report.incomplete && notice('warn', el('strong', 'Incomplete'), paragraphs(report.incomplete)),
    notice(report.sourceWrites.length > 0 ? 'fail' : 'plain', paragraphs(report.message)),
    report.sourceWrites.length > 0 && card('Written at the source since the failover', table('writes', report.sourceWrites, '', [
      ['Topic', (w) => w.topic], ['Offsets', (w) => w.offsets], ['Last write', (w) => time(w.lastAt)], ['Without a producer id', (w) => (w.anonymous ? 'Yes' : 'No')],
    ]), mayFence && !report.fenced && el('.row', linkButton('Fence the source…', 'operations', { op: 'fence' }))),
    card('Groups', table('groups', report.groups, ifComplete('No group has offsets on the mirror’s topics.', report.incomplete), [
      ['Group', (g) => g.group, (g) => link(g.group, 'group', { name: g.group })], ['State', (g) => g.state, stateBadge],
      ['Last at the source', (g) => timeIfAny(g.sourceAt)], ['Last commit here', (g) => timeIfAny(g.hereAt)],
    ])),
    card('Producers', table('producers', report.producers, ifComplete('No idempotent or transactional producer was active.', report.incomplete), [
      ['Producer', (p) => p.transactionalId ?? `id ${p.producerId}`], ['State', (p) => p.state, stateBadge], ['Topics', (p) => p.topics.join(', ')],
      ['Last at the source', (p) => timeIfAny(p.sourceAt)], ['Last here', (p) => timeIfAny(p.hereAt)],
    ])),
    card('Connected here', table('connected', report.connected, ifComplete('No application uses the mirror’s topics here.', report.incomplete), [
      ['Client id', (c) => c.clientId], ['Host', (c) => c.host], ['Software', (c) => c.software ?? ''],
      ['Produced', (c) => timeIfAny(c.producedAt)], ['Fetched', (c) => timeIfAny(c.fetchedAt)],
    ])),
  ];
}

/** @param {import('../route.js').ViewProps} props */
export function Clients({ mirror, session }) {
  /** @type {import('../poll.js').Polled<Arrivals>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/clients`), 10_000);
  return page('Clients', `Who has moved from the source of mirror ${mirror} to this cluster`, loaded(polled, (report) => show(report, !session.readOnly)));
}
