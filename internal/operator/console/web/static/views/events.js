import { gather } from '../api.js';
import { time, visible } from '../format.js';
import { usePoll } from '../poll.js';
import { table } from '../ui/table.js';
import { badge, card, ifComplete, link, loaded, page, partial } from '../ui/widgets.js';

const alarming = /FAILED|SPLIT_BRAIN|DIFFERS|OFFLINE|DISK_FULL|UNCLEAN|LEFT_CLOSED/;
const notable = /CUT|RESET|GAP|CLAMPED|^SOURCE_|^METADATA_/;

/** @param {import('../route.js').ViewProps} props */
export function Events({ session }) {
  /** @type {import('../poll.js').Polled<import('../api.js').Gathered<import('api').Event>>} */
  const polled = usePoll(() => gather(session, 'events', 'events'), 10_000);
  return page('Events', 'Truncations, failovers and failures on all brokers, newest first.', loaded(polled, ({ items, missing }) => [
    partial(missing), card('', table('events', items.toSorted((a, b) => b.at - a.at), ifComplete('Nothing has happened yet.', missing), [
      ['Time', (e) => time(e.at)],
      ['Kind', (e) => e.kind, (e) => badge(alarming.test(e.kind) ? 'fail' : notable.test(e.kind) ? 'warn' : 'plain', e.kind)],
      ['Broker', (e) => e.node], ['Subject', (e) => (e.topic && e.partition >= 0 ? `${e.topic}-${e.partition}` : e.topic || e.mirror || '')],
      ['Message', (e) => e.message, (e) => [visible(e.message), ' ', e.vaultId && link('Vault entry', 'entry', { id: e.vaultId, node: e.node })]],
    ])),
  ]));
}
