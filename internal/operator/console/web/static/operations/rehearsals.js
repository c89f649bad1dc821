// The operations that test a standby and leave the mirror running.
import { ApiError, get, lines, request, send, url } from '../api.js';
import { bytes, count, duration } from '../format.js';
import { checkList, historyLink, partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { paragraphs } from '../ui/widgets.js';
/** @import { Done, DrillReport, Summary, Verify } from 'api' */
/** @import { Operation, Result } from './flow.js' */

/** @param {DrillReport} report */
const drillDetails = (report) => [paragraphs(report.message), checkList(report.readiness?.filter((n) => n.level === 'fail') ?? [])];

/** @param {string} mirror @returns {Operation} */
export const drill = (mirror) => ({
  title: 'Drill', action: 'Start the drill', about: 'Rehearse a failover on a writable fork of the topics and groups while mirroring continues.',
  fields: [
    { name: 'drill', label: 'Name', initial: `d${new Date().toISOString().replace(/\D/g, '').slice(0, 12)}` },
    { name: 'topics', label: 'Topics (regular expression; empty for all)' },
  ],
  async preview(values) {
    /** @type {DrillReport} */
    const planned = await send(url`mirrors/${mirror}/drill`, { ...values, dryRun: true });
    return {
      details: drillDetails(planned), confirm: mirror,
      warning: `This creates ${count(planned.partitions.length, 'partition')} named ${planned.prefix}*. They keep their disk space until you delete the drill.`,
      async run(report) {
        report('Forking the topics and writing a test record to each partition…');
        /** @type {DrillReport} */
        const done = await send(url`mirrors/${mirror}/drill`, values);
        const faults = [...done.partitions.filter((p) => !p.proved).map((p) => `${partitionName(p)}: ${p.fault}`), ...done.groups.filter((g) => g.fault).map((g) => `${g.group}: ${g.fault}`)];
        return {
          ok: faults.length === 0, details: [drillDetails(done), paragraphs(faults)],
          headline: faults.length === 0 ? `The fork accepts writes. A failover would have taken at most ${duration(Math.round(done.failoverMs))}.` : `The drill found ${count(faults.length, 'problem')}.`,
        };
      },
    };
  },
});

/** @param {string} name @returns {Operation} */
export const deleteDrill = (name) => ({
  title: `Delete drill ${name}`, action: 'Delete the drill', about: 'Remove the fork’s topics and group offsets. The mirror is not affected.', fields: [],
  async preview() {
    const call = async (/** @type {string} */ dryRun) => paragraphs(/** @type {Done} */ (await send(url`drills/${name}?dryRun=${dryRun}`, undefined, 'DELETE')).message);
    return {
      details: await call('true'), confirm: name, warning: 'Records written to the fork are deleted with it.',
      run: async () => ({ ok: true, headline: 'The drill is deleted.', details: await call('false') }),
    };
  },
});

/** @param {Verify} v @param {string} mirror @returns {Result} */
function verified(v, mirror) {
  const ok = v.equal && !v.notHere && v.partitions.length + (v.kept?.length ?? 0) > 0;
  return {
    ok, headline: ok ? `The records of ${count(v.partitions.length, 'partition')} equal the source’s.` : 'The copy is not proven equal.',
    details: [
      paragraphs([v.error, v.kept && `Kept copies of deleted topics were not compared: ${v.kept.join(', ')}`, v.notHere ? `This node has no replica of ${count(v.notHere, 'partition')}. Run tidemark mirror verify ${mirror} to cover all nodes.` : '']),
      checkList(v.verdict?.notes?.filter((n) => n.level === 'fail') ?? []),
      table('partitions', v.partitions, 'Nothing was compared.', [
        ['Partition', partitionName, historyLink], ['From', (p) => p.from], ['Verified to', (p) => p.verifiedTo], ['Result', (p) => p.difference || p.error || 'Equal'],
      ]),
    ],
  };
}

/** @param {string} mirror @returns {Operation} */
export const verify = (mirror) => ({
  title: 'Verify', action: 'Start the verification', about: 'Compare every batch with the source.', fields: [],
  async preview() {
    /** @type {Summary} */
    const summary = await get(url`mirrors/${mirror}/summary`);
    return {
      details: null, confirm: mirror, warning: `This reads ${count(summary.partitions, 'partition')} in full from the source.`,
      async run(report) {
        for await (const line of lines(await request(url`mirrors/${mirror}/verify`, { method: 'POST' }))) {
          /** @type {Verify} */
          const v = JSON.parse(line);
          if (v.done) return verified(v, mirror);
          report(`${bytes(v.bytes)} of ${bytes(v.totalBytes)} compared.`, v.bytes / v.totalBytes);
        }
        throw new ApiError(0, 'The verification ended without a result.');
      },
    };
  },
});
