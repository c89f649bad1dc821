import { get, messageOf, url } from '../api.js';
import { time } from '../format.js';
import { usePoll } from '../poll.js';
import { partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, card, ifComplete, loaded, page, partial } from '../ui/widgets.js';
/** @import { Cluster, Session } from 'api' */

/**
 * Asks a node itself, because one that has crashed stays registered until its session expires.
 * @param {number} id @returns {Promise<{ id: number, state: string, reason: string } | undefined>} nothing if it is ready
 */
const faultOf = (id) => get(url`session?on=${id}`).then(
  (/** @type {Session} */ { notReady }) => (notReady ? { id, state: 'Not ready', reason: `node ${id} is not ready: ${notReady}` } : undefined),
  (error) => ({ id, state: 'Not responding', reason: messageOf(error) }));

/** The cluster, and the faults of its registered brokers. */
async function loadCluster() {
  /** @type {Cluster} */
  const cluster = await get('cluster');
  const faults = await Promise.all(cluster.brokers.map((b) => faultOf(b.id)));
  return { cluster, faults: faults.filter((fault) => fault !== undefined) };
}

/** @param {import('../route.js').ViewProps} props */
export function Brokers({ session }) {
  const polled = usePoll(loadCluster, 5000);
  return page('Brokers', `Cluster ${session.clusterId}`, loaded(polled, ({ cluster, faults }) => {
    const reasons = faults.map((f) => f.reason);
    const nodes = session.nodes.map((id) => {
      const broker = cluster.brokers.find((b) => b.id === id);
      const fault = faults.find((f) => f.id === id);
      const [tone, state] = !broker ? ['fail', 'Down'] : fault ? ['warn', fault.state] : broker.draining ? ['warn', 'Draining'] : ['pass', 'Up'];
      return { ...broker, id, tone, state };
    });
    return [
      partial(reasons),
      card('', table('brokers', nodes, 'No broker is registered.', [
        ['Broker', (b) => `${b.id}${b.id === cluster.controller ? ' (controller)' : ''}`],
        ['State', (b) => b.state, (b) => badge(b.tone, b.state)],
        ['Listeners', (b) => b.endpoints?.map((e) => `${e.security}://${e.host}:${e.port}`).join(', ') ?? ''],
        ['Rack', (b) => b.rack ?? ''], ['Version', (b) => b.software ?? ''], ['Started', (b) => (b.startedAt ? time(b.startedAt) : '')],
      ])),
      card('Metadata quorum', table('members', cluster.members ?? [], 'The metadata is in an external etcd.', [
        ['Member', (m) => m.name ?? m.id], ['Health', (m) => String(m.healthy), (m) => (m.healthy ? badge('pass', 'Healthy') : badge('fail', 'Not responding'))],
        ['Role', (m) => (m.learner ? 'Learner' : 'Voter')], ['Peer address', (m) => m.peer],
      ])),
      card('Partitions without a leader', table('leaderless', cluster.leaderless ?? [], ifComplete('Every partition has a leader.', reasons),
        [['Partition', partitionName], ['Reason', (p) => p.reason]])),
    ];
  }));
}
