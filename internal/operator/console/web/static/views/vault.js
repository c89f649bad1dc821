import { gather } from '../api.js';
import { bytes, offsets, time } from '../format.js';
import { usePoll } from '../poll.js';
import { partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, card, ifComplete, link, loaded, page, partial } from '../ui/widgets.js';
/** @import { VaultEntry } from 'api' */

/** @type {Record<string, [string, string]>} */
const states = {
  owed: ['warn', 'To be replayed'], protected: ['warn', 'May be the only copy'], replayed: ['pass', 'Replayed'],
  verified: ['plain', 'Saved'], saved: ['plain', 'Saved'],
};

/** @param {VaultEntry} e @returns {[string, string]} */
const stateOf = (e) => (e.damaged ? ['fail', 'Damaged'] : states[e.state ?? 'protected']);

/** @param {(VaultEntry & { node: number })[]} entries @param {string} empty */
export const entryTable = (entries, empty) => table('entries', entries, empty, [
  ['Saved', (e) => time(e.at), (e) => link(time(e.at), 'entry', { id: e.id, node: e.node })],
  ['Partition', partitionName], ['Offsets', (e) => e.from, (e) => offsets(e.from, e.to)], ['Records', (e) => e.records], ['Size', (e) => e.bytes, (e) => bytes(e.bytes)],
  ['Broker', (e) => e.node], ['Cause', (e) => e.cause], ['State', (e) => stateOf(e)[1], (e) => badge(...stateOf(e))],
]);

/** A replay is recorded on one node only, but covers every copy of its entry. @param {(VaultEntry & { node: number })[]} entries */
function withSharedStates(entries) {
  const copies = Map.groupBy(entries, (e) => e.id);
  const shared = (/** @type {string} */ id) => ['owed', 'replayed'].find((state) => copies.get(id)?.some((copy) => copy.state === state));
  return entries.map((e) => ({ ...e, state: shared(e.id) ?? e.state }));
}

/** @param {import('../route.js').ViewProps} props */
export function Vault({ session }) {
  /** @type {import('../poll.js').Polled<import('../api.js').Gathered<VaultEntry>>} */
  const polled = usePoll(() => gather(session, 'vault', 'entries'), 5000);
  return page('Vault', 'Records saved before a log was truncated. Each replica saves its own copy.', loaded(polled, ({ items, missing }) => [
    partial(missing), card('', entryTable(withSharedStates(items).toSorted((a, b) => b.at - a.at), ifComplete('The vault is empty.', missing))),
  ]));
}
