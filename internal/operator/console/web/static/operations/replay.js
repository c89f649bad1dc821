import { send, url } from '../api.js';
import { count, number } from '../format.js';
import { partitionName } from '../ui/mirrorparts.js';
import { facts } from '../ui/widgets.js';
/** @import { ReplayResult, VaultEntry } from 'api' */

/** @param {ReplayResult} r */
const counts = (r) => facts({
  [r.dryRun ? 'To write' : 'Written']: number(r.replayed), 'Replayed earlier': number(r.present - (r.inPlace ?? 0)), 'Never lost': number(r.inPlace ?? 0),
  'Skipped: aborted': number(r.aborted), 'Skipped: open transaction': number(r.open), 'Skipped: markers': number(r.control),
  'Skipped: key has a newer record': number(r.superseded ?? 0), 'Skipped: key may have been deleted': number(r.uncertain ?? 0),
  'Skipped: exactly-once output': number(r.rewritten ?? 0), 'Skipped: may be exactly-once output': number(r.transactional ?? 0),
  'Skipped: key may have changed since': number((r.overtaken ?? 0) - (r.unchecked ?? 0)),
  'Skipped: may be outdated or sent again': number(r.unchecked ?? 0),
});

/** @param {VaultEntry} entry @param {number} node @returns {import('./flow.js').Operation} */
export const replay = (entry, node) => ({
  title: 'Replay', action: 'Replay the records', about: 'Append the records to a writable topic of this cluster, with headers that name their origin.',
  fields: [
    { name: 'topic', label: 'Topic', initial: entry.topic }, { name: 'partition', kind: 'number', label: 'Partition', initial: String(entry.partition) },
    { name: 'open', kind: 'checkbox', label: 'Include transactions that the entry neither commits nor aborts' },
    { name: 'anyOrder', kind: 'checkbox', label: 'Include records that may be outdated (right for events, but sets a table’s rows back, and can double a retried write)' },
    { name: 'output', kind: 'checkbox', label: 'Include transactions that an exactly-once application may write again' },
  ],
  async preview({ topic, partition, open, anyOrder, output }) {
    /** @param {boolean} dryRun @returns {Promise<ReplayResult>} */
    const call = (dryRun) => send(url`vault/${entry.id}/replay`, {
      node, topic, partition: Number(partition), openTransactions: Boolean(open), anyOrder: Boolean(anyOrder), withOutput: Boolean(output), dryRun,
    });
    const planned = await call(true);
    return {
      details: counts(planned), blocked: planned.replayed === 0 && 'There is nothing to write.',
      confirm: topic, warning: `This appends ${count(planned.replayed, 'record')} to ${partitionName(planned)}. Its consumers will read them.`,
      async run(report) {
        report(`Writing to ${partitionName(planned)}…`);
        const done = await call(false);
        return { ok: true, headline: `${count(done.replayed, 'record')} written to ${partitionName(done)}.`, details: counts(done) };
      },
    };
  },
});
