import { get } from '../api.js';
import { time } from '../format.js';
import { usePoll } from '../poll.js';
import { partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, card, loaded, page } from '../ui/widgets.js';

/** @param {import('../route.js').ViewProps} props */
export function Brokers({ session }) {
  /** @type {import('../poll.js').Polled<import('api').Cluster>} */
  const polled = usePoll(() => get('cluster'), 5000);
  return page('Brokers', `Cluster ${session.clusterId}`, loaded(polled, (cluster) => {
    const nodes = session.nodes.map((id) => {
      const broker = cluster.brokers.find((b) => b.id === id);
      const [tone, state] = !broker ? ['fail', 'Down'] : broker.draining ? ['warn', 'Draining'] : ['pass', 'Up'];
      return { ...broker, id, tone, state };
    });
    return [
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
      card('Partitions without a leader', table('leaderless', cluster.leaderless ?? [], 'Every partition has a leader.', [['Partition', partitionName], ['Reason', (p) => p.reason]])),
    ];
  }));
}
