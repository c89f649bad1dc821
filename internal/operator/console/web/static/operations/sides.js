// The operations that change which cluster accepts writes.
import { h } from '../lib/preact.js';
import { get, send, url } from '../api.js';
import { count, number, visible } from '../format.js';
import { usePoll } from '../poll.js';
import { findingList } from '../ui/findings.js';
import { checkList, historyLink, partitionName } from '../ui/mirrorparts.js';
import { previewRows, table } from '../ui/table.js';
import { link, notice, paragraphs } from '../ui/widgets.js';
import { watching } from './flow.js';
import { adminField, properties } from './return.js';
/** @import { Preview, Situation, Status, Summary } from 'api' */
/** @import { Operation, Report, Result } from './flow.js' */

/** @param {string} mirror @returns {Promise<Summary>} */
const summaryOf = (mirror) => get(url`mirrors/${mirror}/summary`);

/** @param {Preview} preview */
const truncations = (preview) =>
  table('partitions', preview.partitions.filter((p) => !p.refused && p.cutAt < p.logEnd), 'No log would be truncated.', [
    ['Partition', partitionName, historyLink], ['Log end', (p) => p.logEnd], ['Truncated to', (p) => p.cutAt], ['Records to the vault', (p) => p.records],
    ['Groups moved back', (p) => p.groups?.map((g) => g.group).join(', ') ?? ''],
  ], previewRows);

/** The confirmation quotes the plan, so it is not asked for. @param {Status} status @param {Preview} planned */
const failoverDetails = (status, planned) => findingList([...status.findings ?? [], ...planned.findings?.filter((f) => f.code !== 'plan-needed') ?? []],
  Boolean(planned.plan) && truncations(planned), checkList(status.readiness?.filter((n) => n.area === 'exactly-once' || n.level === 'warn') ?? []));

/** Says what a promotion has not moved, if anything. @param {Status} st */
function undone(st) {
  const findings = st.findings ?? [];
  if (st.route && !['done', 'skipped'].includes(st.route.state) || findings.some((f) => f.code === 'cut')) return 'The route hook has failed: see below.';
  // The finding 'risk' is the source's tail, which no mirror can copy. The CLI has the same rule.
  if (findings.some((f) => f.severity === 'loss' && f.code !== 'risk')) return 'A part of the source was left behind: see below before you move clients.';
  return undefined;
}

/** @param {string} mirror @param {Promise<Status>} work @param {Report} report @returns {Promise<Result>} */
async function promotion(mirror, work, report) {
  const st = await watching(work, report, async () => {
    const s = await summaryOf(mirror);
    return [`${number(s.writable)} of ${count(s.partitions, 'partition')} writable. ${visible(s.status.switchover?.message ?? '')}`, s.writable / s.partitions];
  });
  const writable = st.partitions.filter((p) => p.promotion && !p.notWritable).length;
  const ok = writable > 0 && writable === st.partitions.length;
  const moved = st.route?.state === 'done' && st.route.target === 'standby';
  const move = moved ? 'The route hook has moved the broker addresses here.' : 'Point your clients at this cluster.';
  const problem = undone(st);
  return {
    ok: ok && !problem, headline: `${number(writable)} of ${count(st.partitions.length, 'partition')} writable. ${ok ? problem ?? move : 'Fix the causes below and fail over again.'}`,
    details: [findingList(st.findings), link('See what to do next', 'overview')],
  };
}

/** The groups that commit offsets in transactions, until a failover has begun. @param {Status} status */
const transactionalGroups = (status) => (status.state.startsWith('STOP') ? '' : visible((status.transactionalGroups ?? []).map((g) => g.group).join(', ')));

/** How long a confirmed failover waits for the status. A node that is slow to report does not prevent it. */
const recheckMs = 5000;

/**
 * Says so if the reason for a failover, or its cost, has changed since its preview. A lag that comes and goes is no such change.
 * The CLI has the same rule.
 * @param {Situation | undefined} previewed @param {Situation | undefined} now
 */
function outdated(previewed, now) {
  if (!previewed || !now) return undefined;
  const hasChanged = ['source-down', 'source-degraded', 'paused'].some((state) => (previewed.state === state) !== (now.state === state));
  const costsMore = previewed.failoverPrice?.lossless && !now.failoverPrice?.lossless;
  if (!hasChanged && !costsMore) return undefined;
  return `The preview is out of date, and nothing was changed. The situation is different now: ${visible(now.happening)}. Preview again.`;
}

/** Shows a preview for as long as it holds. @param {{ mirror: string, previewed?: Situation, children?: import('preact').ComponentChildren }} props */
function WhileCurrent({ mirror, previewed, children }) {
  const { data, stale } = usePoll(() => summaryOf(mirror), 2000);
  const problem = outdated(previewed, data?.status.situation);
  return problem ? notice('fail', problem) : [stale && notice('warn', 'The node does not report, so this preview may be out of date.'), children];
}

/** @param {string} mirror @returns {Promise<Situation | undefined>} */
const situationNow = (mirror) => Promise.race([
  summaryOf(mirror).then((s) => s.status.situation, () => undefined),
  new Promise((resolve) => { setTimeout(resolve, recheckMs); }),
]);

/** @param {string} mirror @returns {Operation} */
export const failover = (mirror) => ({
  title: 'Failover', action: 'Fail over', about: 'The source is lost. Make the mirrored topics writable here; writes that were not copied stay behind.',
  fields: [
    { name: 'noConsistent', kind: 'checkbox', label: 'Fail over at the log ends, even if that leaves transactions partly committed (--no-consistent)' },
    { name: 'reread', kind: 'checkbox', label: 'Set groups back, even if they reread more than a minute (--groups-ahead reread)' },
    { name: 'skip', kind: 'checkbox', label: 'Leave such groups ahead, so that their output stays missing (--groups-ahead skip)' },
  ],
  async preview({ noConsistent, reread, skip }) {
    if (reread && skip) throw new Error('Groups can be set back or left ahead, but not both.');
    const groupsAhead = reread && 'reread' || skip && 'skip' || undefined;
    const { status, partitions, writable } = await summaryOf(mirror);
    /** @type {Preview} */
    const planned = await send(url`mirrors/${mirror}/preview?consistent=${noConsistent ? 'false' : 'default'}`, { failover: true, groupsAhead });
    const point = planned.plan ? planned : undefined;
    // A live source moves the point, so the plan is quoted only where the node requires it.
    const order = { startId: status.startId, consistent: Boolean(point), noConsistent: Boolean(noConsistent), groupsAhead, plan: point?.planNeeded ? point.plan : undefined };
    const groups = transactionalGroups(status);
    const atRisk = groups && ` These groups may repeat or skip records: ${groups}`;
    return {
      details: h(WhileCurrent, { mirror, previewed: status.situation },
        noConsistent && notice('fail', `This failover can leave transactions partly committed, and cannot be made consistent afterwards.${atRisk}`),
        failoverDetails(status, planned)),
      blocked: status.state === 'STOPPED' && writable === partitions && 'This mirror has already failed over.'
        || planned.findings?.some((f) => f.code === 'groups-choice') && 'Go back, and choose whether these groups reread or stay ahead.',
      confirm: mirror, warning: `This stops mirroring and makes ${count(partitions - writable, 'partition')} writable here. Make sure that nobody writes to the source any more.`,
      async run(report) {
        const problem = outdated(status.situation, await situationNow(mirror));
        return problem ? { ok: false, headline: problem } : promotion(mirror, send(url`mirrors/${mirror}/failover`, order), report);
      },
    };
  },
});

/** @param {string} mirror @returns {Operation} */
export const switchover = (mirror) => ({
  title: 'Switchover', action: 'Switch over', about: 'The source is healthy. Wait until everything is copied, then make the topics writable here.',
  fields: [
    { name: 'reverse', kind: 'checkbox', label: 'Make the source a mirror of this cluster afterwards (Tidemark sources only)' },
    { name: 'seconds', kind: 'number', label: 'Roll back if not caught up within (seconds)', initial: '60' },
    adminField('of a user that may fence Kafka (empty for the mirror’s)'),
    { name: 'noFence', kind: 'checkbox', label: 'Set no fence, because I have stopped all of Kafka’s producers' },
  ],
  async preview({ reverse, seconds, admin: file, noFence }) {
    const { status } = await summaryOf(mirror);
    const admin = await properties(file);
    const order = {
      startId: status.startId, reverse: Boolean(reverse), timeoutMs: Number(seconds) * 1000, adminConfig: admin.properties, noFence: Boolean(noFence),
    };
    /** @type {Status} */
    const planned = await send(url`mirrors/${mirror}/switchover`, { ...order, dryRun: true });
    return {
      details: [admin.warnings && notice('warn', paragraphs(admin.warnings)), findingList(planned.findings),
        checkList(status.readiness?.filter((n) => n.level === 'fail') ?? [])],
      blocked: status.state === 'STOPPED' && 'This mirror has already failed over.',
      confirm: mirror, warning: 'Writes move to this cluster. Closing this page before that cancels the switchover.',
      run: (report) => promotion(mirror, send(url`mirrors/${mirror}/switchover`, order), report),
    };
  },
});

/** @param {string} mirror @returns {Operation} */
export const failback = (mirror) => ({
  title: 'Failback', action: 'Fail back', about: 'Make this cluster a mirror of the source again. Records that only this cluster has move to the vault. Stop its producers first.',
  fields: [{ name: 'rollback', kind: 'checkbox', label: 'Roll back: undo a failover of this cluster, giving up what was written here since' },
    { name: 'keepRights', kind: 'checkbox', label: 'Keep the grants and users that the preview names, if other topics stay writable here' }],
  async preview(values) {
    const rollback = Boolean(values.rollback);
    /** @type {Preview} */
    const preview = await send(url`mirrors/${mirror}/preview`, { rollback });
    return {
      details: findingList(preview.findings, truncations(preview)),
      blocked: (preview.partitions.every((p) => p.refused) && 'No partition can fail back with these options.')
        || (Boolean(preview.keptRights) && !values.keepRights && 'Remove the rights that were revoked, and choose to keep the others.'),
      confirm: mirror, warning: `Plan ${preview.plan} makes the topics read-only here and moves ${count(preview.records, 'record')} to the vault.`,
      async run(report) {
        const request = { rollback, plan: preview.plan, accept: values.keepRights ? ['kept-rights'] : [] };
        /** @type {Preview} */
        const done = await watching(send(url`mirrors/${mirror}/failback`, request), report, async () => {
          const s = await summaryOf(mirror);
          return [`${number(s.partitions - s.promoted)} of ${count(preview.partitions.length, 'partition')} read-only.`, (s.partitions - s.promoted) / preview.partitions.length];
        });
        return { ok: true, headline: 'This cluster is a mirror again.', details: [findingList(done.findings), link('Watch it catch up', 'overview')] };
      },
    };
  },
});

/** @param {string} mirror @returns {Operation} */
export const rollback = (mirror) => ({
  title: 'Undo the failover', action: 'Roll back', fields: [], preview: () => failback(mirror).preview({ rollback: 'on' }),
  about: 'Make the source the primary again. Everything written here since the failover leaves the topics and moves to the vault. Stop the producers first.',
});
