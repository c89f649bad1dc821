// The return to Apache Kafka. It runs on the cluster, so it outlives this page.
import { ApiError, get, messageOf, send, url } from '../api.js';
import { bytes, count, number, visible } from '../format.js';
import { usePoll } from '../poll.js';
import { findingList } from '../ui/findings.js';
import { partitionName } from '../ui/mirrorparts.js';
import { previewRows, table } from '../ui/table.js';
import { badge, card, el, link, loaded, notice, paragraphs } from '../ui/widgets.js';
import { acceptField, acceptance, differenceDetails, grantList, harmsOf, names } from './difference.js';
import { modeText, renumberField, renumberWarning } from './renumber.js';
/** @import { ReturnPlan, ReturnStatus } from 'api' */
/** @import { Operation, Report } from './flow.js' */

/** @param {string} text */
export const list = (text) => text.split(/[\s,]+/).filter(Boolean);

/** The node reads the text as the CLI reads a file. @param {string} text @returns {Promise<import('api').ClientProperties>} */
export const properties = (text) => send('client-properties', { text });

/** @param {string} label @returns {import('./flow.js').Field} */
export const adminField = (label) => ({ name: 'admin', kind: 'textarea', label: `Client properties ${label}` });

/** @param {ReturnStatus} st */
export const ended = (st) => st.phase === 'done' || st.phase === 'aborted';

/** @param {ReturnStatus} st */
export const progressOf = (st) => `${st.phase}: ${number(st.copied)} of ${number(st.total)} offsets copied, ${number(st.verified)} verified${st.backlog ? `; ${st.backlog.statement}` : ''}${st.behind ? `; FALLING BEHIND: ${st.behind}` : ''}${st.waiting ? `; waiting: ${st.waiting}` : ''}`;

/** @param {ReturnStatus} st @param {string} what */
function haltHeadline({ phase, haltCode }, what) {
  if (phase === 'aborting') return 'The abort has halted. Fix the cause and abort again, or force the abort.';
  if (haltCode === 'OUTCOME_MISMATCH') return `Kafka differs from the plan. Correct that, or accept “mismatch” under More options, and start the ${what} again.`;
  return `The ${what} has halted. Fix the cause and start it again, or abort it.`;
}

/** What has become of the unmirrored records. @param {ReturnStatus} st */
export const reviewTable = ({ review }) => review && review.topics.length > 0 && table('unmirrored records', review.topics, '', [
  ['Topic', (t) => t.topic], ['Delivered', (t) => t.delivered], ['Waiting', (t) => t.waiting], ['Why', (t) => t.why ?? ''],
], previewRows);

const pause = () => new Promise((resolve) => setTimeout(resolve, 500));

/** @param {ReturnStatus} st */
const restoreResult = ({ findings, unfinished }) => [findingList(findings),
  unfinished && el('p', `Retention and compaction are still off for ${names(unfinished)}. `, link('Finish the restore…', 'restore', { how: 'finish' }))];

/**
 * Reads an operation's status, and waits while the node is down or starting. The operation continues meanwhile.
 * @param {string} path @param {Report} report @returns {Promise<ReturnStatus>}
 */
async function awaitStatus(path, report) {
  for (;;) {
    try {
      return await get(path);
    } catch (error) {
      if (error instanceof ApiError && error.status >= 400 && error.status < 500) throw error;
      report(`Progress is unknown until the node responds again: ${visible(messageOf(error))}`);
    }
    await pause();
  }
}

/**
 * Reports the progress of a return, or of a restore at the source, until it reaches a goal or stops.
 * @param {string} mirror @param {Report} report @param {(st: ReturnStatus) => boolean | undefined} reached @param {string} headline @param {'return' | 'restore'} [what]
 */
export async function follow(mirror, report, reached, headline, what = 'return') {
  for (;;) {
    const st = await awaitStatus(url`mirrors/${mirror}/${what === 'return' ? what : 'source-restore'}`, report);
    if (st.halted) return { ok: false, headline: haltHeadline(st, what), details: paragraphs([st.halted]) };
    if (st.routeError) return { ok: false, headline: 'Kafka is now the primary, but the route hook has failed, so some or all clients have not moved.', details: paragraphs([st.routeError]) };
    if (reached(st) && st.stranded) return { ok: false, headline: 'Kafka is now the primary, but clients have not left this cluster yet.', details: link('See which ones remain', 'overview') };
    if (reached(st) && st.incomplete) return { ok: false, headline: `The restore is aborted, but these topics are not as they were before: ${visible(names(st.incomplete))}.`, details: restoreResult(st) };
    const left = st.findings?.filter((n) => n.code === 'left-behind' && n.severity === 'loss') ?? [];
    if (reached(st) && left.length > 0) return { ok: false, headline: `${headline} It has left something behind.`, details: what === 'return' ? [findingList(left), link('See what to do next', 'overview')] : restoreResult(st) };
    if (reached(st)) return { ok: true, headline, details: what === 'return' ? link('See what to do next', 'overview') : restoreResult(st) };
    if (ended(st)) return { ok: false, headline: `The ${what} is ${st.phase}.` };
    report(progressOf(st), (st.copied + st.verified) / 2 / st.total);
    await pause();
  }
}

/** @type {import('./flow.js').Field} */
export const forceField = { name: 'force', kind: 'checkbox', label: 'Force: do not contact Kafka, because it is lost' };

/**
 * Aborts a return or a restore. The result of a forced abort lists what is left changed at Kafka.
 * @param {string} mirror @param {'return' | 'restore'} what @param {boolean} force @param {Report} report
 * @returns {Promise<import('./flow.js').Result>}
 */
export async function abort(mirror, what, force, report) {
  const path = url`mirrors/${mirror}/${what === 'return' ? what : 'source-restore'}`;
  await send(`${path}/abort`, { force });
  const hint = force ? '' : '. If Kafka is lost, reload this page and force the abort.';
  const result = await follow(mirror, (text, fraction) => report(text.replace(/\.$/, '') + hint, fraction),
    (st) => st.phase === 'aborted', `The ${what} is aborted.`, what);
  if (!force || !result.ok) return result;
  const { message } = await awaitStatus(path, report);
  return { ok: false, headline: `The ${what} is aborted, but nothing was restored at Kafka.`, details: paragraphs(message) };
}

/** @param {string | undefined} value @param {boolean | undefined} empty */
const settingText = (value, empty) => value ?? (empty ? '""' : 'default');

/** @param {ReturnPlan} plan @param {string[]} accepted */
function planDetails(plan, accepted) {
  const settings = [{ topic: 'All brokers', settings: plan.settings }, ...plan.topics].flatMap((t) => t.settings?.map((s) => ({
    key: s.key, on: t.topic, before: settingText(s.before, s.emptyBefore), during: settingText(s.during, s.emptyDuring), after: settingText(s.after, s.emptyAfter),
  })) ?? []);
  const changed = [...Map.groupBy(settings.filter((s) => s.before !== s.during || s.before !== s.after), (s) => [s.key, s.before, s.during, s.after].join('\n')).values()];
  const chosen = (/** @type {{ mode: string }} */ t) => Number(t.mode === 'append' || t.mode === 'rebuild');
  return findingList(plan.findings,
    !plan.resumes && table('topics', plan.topics.toSorted((a, b) => chosen(b) - chosen(a)), 'No topic can return yet.', [
      ['Topic', (t) => t.topic], ['Mode', (t) => t.mode, (t) => badge(t.mode === 'rebuild' ? 'warn' : 'plain', modeText(t))],
      ['Partitions', (t) => t.partitions], ['Records', (t) => t.records], ['Size', (t) => t.bytes, (t) => bytes(t.bytes)], ['Only at Kafka', (t) => t.tailRecords],
      ['Due to expire', (t) => t.dueRecords ?? 0], ['Replay afterwards', (t) => t.replay ?? ''], ['Recommended because', (t) => t.why ?? ''],
    ], previewRows),
    differenceDetails(plan.difference, accepted),
    plan.differences && table('differences', plan.differences, '', [
      ['Differs', (d) => d.kind], ['Only at', (d) => (d.onlyAt === 'here' ? 'This cluster' : 'Kafka')], ['Name', (d) => d.name], ['Afterwards', (d) => d.effect],
    ], previewRows),
    plan.restarts && table('restarts', plan.restarts, '', [
      ['Needs a restart', (c) => c.clientId], ['Host', (c) => c.host], ['Software', (c) => c.software ?? ''], ['Reason', (c) => c.reason],
    ], previewRows),
    plan.hanging && table('hanging', plan.hanging, '', [
      ['Hanging transaction in', partitionName], ['First offset', (t) => t.firstOffset], ['Producer id', (t) => String(t.producerId)],
      ['Transactional id', (t) => t.transactionalId ?? ''], ['At its coordinator', (t) => t.state ?? ''], ['Action', (t) => t.action], ['Command to abort it', (t) => t.command ?? ''],
    ], previewRows),
    changed.length > 0 && table('settings', changed, '', [
      ['Kafka setting', ([s]) => s.key], ['On', (all) => (all.length > 3 ? count(all.length, 'topic') : all.map((s) => s.on).join(', '))],
      ['Now', ([s]) => s.before], ['During', ([s]) => s.during], ['After', ([s]) => s.after],
    ], previewRows),
    grantList(plan));
}

/**
 * Previews a return. Where topics need a choice, the plan to confirm is the recommended one.
 * @param {string} mirror @param {Record<string, string>} values @param {import('api').ReturnRequest} options @returns {Promise<import('./flow.js').Plan>}
 */
async function previewReturn(mirror, values, options) {
  const admin = await properties(values.admin);
  const order = { ...options, adminConfig: admin.properties, accept: list(values.accept), copyOnly: Boolean(values.copyOnly), moveClients: Boolean(values.move) };
  /** @type {ReturnPlan} */
  const whole = await send(url`mirrors/${mirror}/return/preview`, order);
  const plan = whole.recommendation ?? whole;
  const rebuilt = plan.resumes ? [] : plan.topics.filter((t) => t.mode === 'rebuild').map((t) => t.topic);
  return {
    details: [admin.warnings && notice('warn', paragraphs(admin.warnings)),
      whole.recommendation && notice('info', 'This is the recommended plan. It has the recommended modes; go back to choose other modes.'), planDetails(plan, order.accept)],
    blocked: (!plan.plan || Boolean(plan.blockers)) && 'The return is blocked.', harms: harmsOf(plan.difference, order.accept), confirm: mirror,
    warning: [`Plan ${plan.plan} writes to Kafka cluster ${plan.clusterId}.`, rebuilt.length > 0 && `It deletes and recreates ${names(rebuilt)} there.`,
      plan.findings?.some((n) => n.code?.startsWith('deletes-')) && 'It deletes there what was deleted here, as listed above.',
      renumberWarning(plan.topics), acceptance(order.accept),
      plan.hanging?.some((t) => t.action === 'abort') && `It aborts the hanging transactions in ${
        names([...new Set(plan.hanging.filter((t) => t.action === 'abort').map((t) => `${t.topic}-${t.partition}`))])}, which cannot be undone.`,
      !order.copyOnly && 'The topics then become read-only here.',
      !order.copyOnly && plan.moveClients && 'Running consumers lose their group memberships on both clusters, and rejoin at Kafka.'].filter(Boolean).join(' '),
    async run(report) {
      await send(url`mirrors/${mirror}/return`, { ...order, plan: plan.plan });
      return order.copyOnly
        ? follow(mirror, report, (st) => st.caughtUp, `The copy has caught up. Cut over when you are ready${plan.moveClients ? '' : ', after you stop the consumers'}.`)
        : follow(mirror, report, (st) => st.phase === 'done', 'Kafka is now the primary. The remaining steps are below.');
    },
  };
}

/** @type {import('./flow.js').Field[]} */
const cutoverFields = [
  { name: 'move', kind: 'checkbox', label: 'Take running clients along, instead of restarting consumers (a route hook implies it)' },
  { name: 'copyOnly', kind: 'checkbox', label: 'Copy and keep up, but do not cut over yet' },
];

/** @param {string} mirror @returns {Operation} */
export const returnToKafka = (mirror) => ({
  title: 'Return to Kafka', action: 'Start the return',
  about: 'Copy what was written here since the failover back to Apache Kafka, and become its standby again.',
  fields: [
    adminField('of a user that may write (empty for the mirror’s)'), ...cutoverFields,
    { name: 'topics', more: true, label: 'Topics (comma-separated; empty for all)' },
    { name: 'append', more: true, label: 'Append: topics whose new records are renumbered after Kafka’s unmirrored ones (* for all)' },
    { name: 'rebuild', more: true, label: 'Rebuild: topics to delete and recreate in Kafka' },
    renumberField,
    { name: 'expiry', more: true, label: 'Allow expiry: topics whose records Kafka may delete although this cluster keeps them' },
    { name: 'to', more: true, label: 'Bootstrap addresses of a new, empty Kafka (empty for the source)' },
    { name: 'acls', more: true, kind: 'checkbox', label: 'Give Kafka this cluster’s ACLs' },
    { name: 'quotas', more: true, kind: 'checkbox', label: 'Give Kafka this cluster’s client quotas' },
    { name: 'noCarry', more: true, kind: 'checkbox', label: 'Do not carry the changes since the failover (Kafka keeps what was deleted or revoked here)' },
    { name: 'noDeliver', more: true, kind: 'checkbox', label: 'Leave the unmirrored records in the vault, for a later replay' },
    { name: 'noFence', more: true, kind: 'checkbox', label: 'Leave the old cluster of a migration unfenced, because I have stopped its producers' },
    { name: 'keep', more: true, kind: 'checkbox', label: 'Change no broker setting (transactions are then slower, and a Kafka election can halt them)' },
    acceptField,
  ],
  preview: (values) => previewReturn(mirror, values, {
    topics: list(values.topics), append: list(values.append), rebuild: list(values.rebuild), allowExpiry: list(values.expiry), to: list(values.to), keepBrokerSettings: Boolean(values.keep),
    renumber: list(values.renumber), carry: ['acls', 'quotas'].filter((kind) => values[kind]),
    noCarry: Boolean(values.noCarry), noDeliver: Boolean(values.noDeliver), noFence: Boolean(values.noFence),
  }),
});

/** @param {string} mirror @returns {Operation} */
export const resumeReturn = (mirror) => ({
  title: 'Continue the return', action: 'Continue', about: 'Cut over to Kafka, or resume a return that has halted.',
  fields: [...cutoverFields, { ...adminField('to replace those of the return'), more: true },
    { name: 'expiry', more: true, label: 'Allow expiry: topics whose records Kafka may delete although this cluster keeps them' }, acceptField],
  async propose() {
    /** @type {ReturnStatus} */
    const st = await get(url`mirrors/${mirror}/return`);
    return st.halted && st.copyOnly ? { values: { copyOnly: 'on' }, reason: 'This return was started without a cutover.' } : undefined;
  },
  preview: (values) => previewReturn(mirror, values, { allowExpiry: list(values.expiry) }),
});

/** @param {string} mirror @returns {Operation} */
export const abortReturn = (mirror) => ({
  title: 'Abort the return', action: 'Abort', about: 'Stay on this cluster.', fields: [forceField],
  preview: async ({ force }) => ({
    details: paragraphs([progressOf(await get(url`mirrors/${mirror}/return`))]), confirm: mirror,
    warning: force
      ? 'This lets clients write here. Kafka keeps the temporary settings. If clients have moved there, there will be two primaries.'
      : 'This restores Kafka’s settings and group offsets, and lets clients write here. Copied records and rebuilt topics stay at Kafka.',
    run: (report) => abort(mirror, 'return', Boolean(force), report),
  }),
});

/** @param {string} mirror @returns {Operation} */
export const fence = (mirror) => ({
  title: 'Fence Kafka', action: 'Fence', about: 'Stop writes to the same topics at an Apache Kafka that has come back.',
  fields: [adminField('of a user that may alter ACLs (empty for the mirror’s)')],
  async preview(values) {
    const admin = await properties(values.admin);
    /** @type {(dryRun: boolean) => Promise<import('api').Done>} */
    const request = (dryRun) => send(url`mirrors/${mirror}/fence`, { adminConfig: admin.properties, dryRun });
    return {
      details: paragraphs([...admin.warnings ?? [], ...(await request(true)).message]), confirm: mirror, warning: 'This creates ACLs in Kafka, and its producers of these topics fail.',
      run: async () => ({ ok: true, headline: 'Kafka is fenced.', details: paragraphs((await request(false)).message) }),
    };
  },
});

/** @param {import('../route.js').ViewProps} props */
export function LatestReturn({ mirror }) {
  /** @type {import('../poll.js').Polled<ReturnStatus | null>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/return`).catch((e) => (e instanceof ApiError && e.status === 404 ? null : Promise.reject(e))), 2000);
  return card('Latest return', loaded(polled, (st) => (!st ? el('p.empty', 'There has been none.') : [
    !ended(st) && paragraphs([progressOf(st)]),
    // The status of a return in progress has only upper bounds for the records that earlier operations have left.
    ended(st) ? reviewTable(st) : st.review && el('p', link('Review the waiting records', 'review')),
    findingList(st.findings, table('partitions', st.partitions, 'No partition has started.', [
      ['Partition', partitionName], ['Mode', (p) => p.mode], ['Copied to', (p) => p.copied], ['Verified to', (p) => p.verified], ['End', (p) => p.end],
      ['Offsets at Kafka', (p) => (p.renumber || p.mode === 'append' ? 'Renumbered' : 'Equal')], ['Error', (p) => p.error ?? ''],
    ])),
  ])));
}
