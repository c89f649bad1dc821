import { gather } from '../api.js';
import { number, time, total } from '../format.js';
import { usePoll } from '../poll.js';
import { partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, card, el, facts, ifComplete, link, loaded, page, partial } from '../ui/widgets.js';
import { indexLogs } from './topics.js';
/** @import * as api from 'api' */
/** @import { Gathered } from '../api.js' */
/** @import { ViewProps } from '../route.js' */

/** @param {api.Session} session */
async function loadGroups(session) {
  /** @type {[Gathered<api.Group>, Gathered<api.LogOffsets>]} */
  const [groups, logs] = await Promise.all([gather(session, 'groups'), gather(session, 'offsets')]);
  const logOf = indexLogs(logs.items);
  return {
    missing: [...groups.missing, ...logs.missing],
    groups: groups.items.sort((a, b) => a.name.localeCompare(b.name)).map((group) => {
      const offsets = group.offsets.map((o) => {
        const { end } = logOf(o.topic, o.partition);
        return { ...o, end, lag: end < 0 ? -1 : Math.max(end - o.offset, 0) };
      });
      return { ...group, offsets, lag: offsets.length > 0 ? total(offsets.map((o) => o.lag)) : -1 };
    }),
  };
}

/** @param {api.Group} g */
const stateBadge = (g) => badge({ Stable: 'pass', Empty: 'plain' }[g.state] ?? 'warn', g.state);

/** @param {ViewProps} props */
export function Groups({ session }) {
  const polled = usePoll(() => loadGroups(session), 5000);
  return page('Groups', 'Lag is measured against this cluster’s logs. A mirrored group is empty until its consumers move here.', loaded(polled, ({ groups, missing }) => [
    partial(missing), card('', table('groups', groups, ifComplete('There are no consumer groups yet.', missing), [
      ['Group', (g) => g.name, (g) => link(g.name, 'group', { name: g.name })], ['State', (g) => g.state, stateBadge], ['Protocol', (g) => g.type],
      ['Coordinator', (g) => g.node], ['Partitions', (g) => g.offsets.length], ['Lag', (g) => g.lag],
    ])),
  ]));
}

/** @param {ViewProps} props */
export function Group({ session, query }) {
  const name = query.get('name') ?? '';
  const polled = usePoll(() => loadGroups(session), 5000);
  return page(name, 'Consumer group', loaded(polled, ({ groups, missing }) => {
    const group = groups.find((g) => g.name === name);
    return [partial(missing), !group ? el('p.empty', 'No responding broker knows this group.') : [
      card('', facts({ State: stateBadge(group), Protocol: group.type, Coordinator: `Broker ${group.node}`, Lag: number(group.lag) })),
      card('Offsets', table('offsets', group.offsets, 'This group has committed no offsets.', [
        ['Partition', partitionName, (o) => link(partitionName(o), 'topic', { name: o.topic })],
        ['Committed', (o) => o.offset], ['High watermark', (o) => o.end], ['Lag', (o) => o.lag], ['Committed at', (o) => time(o.committedAt)],
      ])),
    ]];
  }));
}
