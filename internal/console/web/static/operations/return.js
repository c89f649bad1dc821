// The return to Apache Kafka. It runs on the cluster, so it outlives this page.
import { ApiError, get, send, url } from '../api.js';
import { bytes, number } from '../format.js';
import { usePoll } from '../poll.js';
import { partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, card, el, link, loaded, notice, paragraphs } from '../ui/widgets.js';
/** @import { ReturnPlan, ReturnStatus } from 'api' */
/** @import { Operation, Report } from './flow.js' */

/** @param {string} text */
const list = (text) => text.split(/[\s,]+/).filter(Boolean);

/** @param {string} text lines of key=value */
const properties = (text) => Object.fromEntries(text.replace(/\\\n\s*/g, '').split('\n').filter((line) => /^\s*[^\s#]/.test(line)).map((line) => {
  const [, key, value] = /^\s*([\w.-]+)\s*=(.*)$/.exec(line) ?? [];
  if (!key) throw new Error('Each line of the client properties must be key=value.');
  return [key, value.trim()];
}));

/** @param {ReturnStatus} st */
const ended = (st) => st.phase === 'done' || st.phase === 'aborted';

/** @param {ReturnStatus} st */
const progressOf = (st) => `${st.phase}: ${number(st.copied)} of ${number(st.total)} offsets copied, ${number(st.verified)} verified${st.waiting ? `; waiting: ${st.waiting}` : ''}`;

/** @param {string} mirror @param {Report} report @param {(st: ReturnStatus) => boolean | undefined} reached @param {string} headline */
async function follow(mirror, report, reached, headline) {
  for (;;) {
    /** @type {ReturnStatus} */
    const st = await get(url`mirrors/${mirror}/return`);
    if (st.halted) return { ok: false, headline: 'The return has halted. Fix the cause and start it again, or abort it.', details: paragraphs([st.halted]) };
    if (reached(st)) return { ok: true, headline };
    if (ended(st)) return { ok: false, headline: `The return is ${st.phase}.` };
    report(progressOf(st), (st.copied + st.verified) / 2 / st.total);
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
}

/** @param {string | undefined} value @param {boolean | undefined} empty */
const settingText = (value, empty) => value ?? (empty ? '""' : 'default');

/** @param {ReturnPlan} plan */
function planDetails(plan) {
  const settings = [{ topic: 'All brokers', settings: plan.settings }, ...plan.topics].flatMap((t) => t.settings?.map((s) => ({
    key: s.key, on: t.topic, before: settingText(s.before, s.emptyBefore), during: settingText(s.during, s.emptyDuring), after: settingText(s.after, s.emptyAfter),
  })) ?? []);
  return [
    !plan.resumes && table('topics', plan.topics, 'No topic can return.', [
      ['Topic', (t) => t.topic], ['Mode', (t) => t.mode, (t) => badge(!t.mode ? 'fail' : t.mode === 'rebuild' ? 'warn' : 'plain', t.mode || 'Choose append or rebuild')],
      ['Partitions', (t) => t.partitions], ['Records', (t) => t.records], ['Size', (t) => t.bytes, (t) => bytes(t.bytes)], ['Only in Kafka', (t) => t.tailRecords],
      ['Due to expire', (t) => t.dueRecords ?? 0],
    ]),
    table('settings', settings.filter((s) => s.before !== s.during || s.before !== s.after), 'No Kafka setting changes.', [
      ['Kafka setting', (s) => s.key], ['On', (s) => s.on], ['Now', (s) => s.before], ['During', (s) => s.during], ['After', (s) => s.after],
    ]),
    plan.restarts && table('restarts', plan.restarts, '', [
      ['Needs a restart', (c) => c.clientId], ['Host', (c) => c.host], ['Software', (c) => c.software ?? ''], ['Reason', (c) => c.reason],
    ]),
    paragraphs(plan.message), plan.blockers?.map((text) => notice('warn', paragraphs([text]))),
  ];
}

/** @param {string} mirror @returns {Operation} */
export const returnToKafka = (mirror) => ({
  title: 'Return to Kafka', action: 'Start the return',
  about: 'Copy what was written here since the failover back to Apache Kafka, and become its standby again.',
  fields: [
    { name: 'topics', label: 'Topics (comma-separated; empty for all)' },
    { name: 'append', label: 'Append: topics that keep Kafka’s unmirrored records (* for all)' },
    { name: 'rebuild', label: 'Rebuild: topics to delete and recreate in Kafka' },
    { name: 'expiry', label: 'Allow expiry: topics whose records Kafka may delete although this cluster keeps them' },
    { name: 'to', label: 'Bootstrap addresses of a new, empty Kafka (empty for the source)' },
    { name: 'admin', kind: 'textarea', label: 'Client properties of a user that may write, as key=value (empty for the mirror’s)' },
    { name: 'keep', kind: 'checkbox', label: 'Change no broker setting (transactions are then slower, and a Kafka election can halt them)' },
    { name: 'move', kind: 'checkbox', label: 'Take running clients along, instead of restarting consumers (a route hook implies it)' },
    { name: 'copyOnly', kind: 'checkbox', label: 'Copy and keep up, but do not cut over yet' },
  ],
  async preview(values) {
    const order = {
      topics: list(values.topics), append: list(values.append), rebuild: list(values.rebuild), allowExpiry: list(values.expiry), to: list(values.to),
      adminConfig: properties(values.admin), keepBrokerSettings: Boolean(values.keep), copyOnly: Boolean(values.copyOnly), moveClients: Boolean(values.move),
    };
    /** @type {ReturnPlan} */
    const plan = await send(url`mirrors/${mirror}/return/preview`, order);
    return {
      details: planDetails(plan), blocked: (!plan.plan || Boolean(plan.blockers)) && 'The return is blocked.', confirm: mirror,
      warning: [`Plan ${plan.plan} writes to Kafka cluster ${plan.clusterId}.`, order.rebuild.length > 0 && !plan.resumes && `It deletes and recreates ${order.rebuild.join(', ')} there.`,
        !order.copyOnly && 'The topics then become read-only here.',
        !order.copyOnly && plan.moveClients && 'Running consumers lose their group memberships on both clusters, and rejoin at Kafka.'].filter(Boolean).join(' '),
      async run(report) {
        await send(url`mirrors/${mirror}/return`, { ...order, plan: plan.plan });
        return order.copyOnly
          ? follow(mirror, report, (st) => st.caughtUp, `The copy has caught up. To cut over, ${plan.moveClients ? '' : 'stop the consumers and '}start the return again.`)
          : follow(mirror, report, (st) => st.phase === 'done', `Kafka is the primary again. Restart ${plan.moveClients ? 'the listed' : 'your'} clients there.`);
      },
    };
  },
});

/** @param {string} mirror @returns {Operation} */
export const abortReturn = (mirror) => ({
  title: 'Abort the return', action: 'Abort', about: 'Stay on this cluster.', fields: [],
  preview: async () => ({
    details: paragraphs([progressOf(await get(url`mirrors/${mirror}/return`))]), confirm: mirror, warning: 'This restores Kafka’s settings and lets clients write here.',
    async run(report) {
      await send(url`mirrors/${mirror}/return/abort`, {});
      return follow(mirror, report, (st) => st.phase === 'aborted', 'The return is aborted.');
    },
  }),
});

/** @param {string} mirror @returns {Operation} */
export const fence = (mirror) => ({
  title: 'Fence Kafka', action: 'Fence', about: 'Stop writes to the promoted topics at an Apache Kafka that has come back.',
  fields: [{ name: 'admin', kind: 'textarea', label: 'Client properties of a user that may alter ACLs, as key=value (empty for the mirror’s)' }],
  async preview(values) {
    /** @type {(dryRun: boolean) => Promise<import('api').Done>} */
    const request = (dryRun) => send(url`mirrors/${mirror}/fence`, { adminConfig: properties(values.admin), dryRun });
    return {
      details: paragraphs((await request(true)).message), confirm: mirror, warning: 'This creates ACLs in Kafka, and its producers of these topics fail.',
      run: async () => ({ ok: true, headline: 'Kafka is fenced.', details: paragraphs((await request(false)).message) }),
    };
  },
});

/** @param {import('../route.js').ViewProps} props */
export function LatestReturn({ mirror, session }) {
  /** @type {import('../poll.js').Polled<ReturnStatus | null>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/return`).catch((e) => (e instanceof ApiError && e.status === 404 ? null : Promise.reject(e))), 2000);
  return card('Latest return', loaded(polled, (st) => (!st ? el('p.empty', 'There has been none.') : [
    st.halted && notice('fail', paragraphs([`Halted: ${st.halted}`])), paragraphs([progressOf(st), ...st.message ?? []]),
    !ended(st) && !session.readOnly && link('Abort…', 'operations', { op: 'return', abort: 'yes' }),
    table('partitions', st.partitions, 'No partition has started.', [
      ['Partition', partitionName], ['Mode', (p) => p.mode], ['Copied to', (p) => p.copied], ['Verified to', (p) => p.verified], ['End', (p) => p.end],
      ['Offsets here → in Kafka', (p) => p.offsetMap?.map((s) => `from ${s.from} → ${s.to}`).join(', ') ?? 'Equal'], ['Error', (p) => p.error ?? ''],
    ]),
  ])));
}
