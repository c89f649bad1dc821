// Restores from the history: a copy on this cluster, or a change at the source.
import { get, send, url } from '../api.js';
import { count, time } from '../format.js';
import { findingList } from '../ui/findings.js';
import { partitionName } from '../ui/mirrorparts.js';
import { previewRows, table } from '../ui/table.js';
import { el, link, notice, paragraphs } from '../ui/widgets.js';
import { acceptField, acceptance, differenceDetails, grantList, harmsOf, names } from './difference.js';
import { modeText, renumberField, renumberWarning } from './renumber.js';
import { abort, adminField, follow, forceField, list, progressOf, properties } from './return.js';
/** @import { Done, Restore, ReturnStatus, SourceRestorePlan, SourceRestoreRequest } from 'api' */
/** @import { Field, Operation, Plan } from './flow.js' */

/** @typedef {(mirror: string, query: URLSearchParams) => Operation} Kind The query has the initial values. */

/** @param {URLSearchParams} query @returns {Field} */
const timeField = (query) => ({ name: 'at', label: 'Time (RFC 3339 with a zone, or how long ago, such as 90m)', initial: query.get('at') ?? '' });

/** @param {URLSearchParams} query @param {string} [empty] @returns {Field} */
const topicsField = (query, empty = '; empty for all') => ({ name: 'topics', label: `Topics (names or RE2 patterns, comma-separated${empty})`, initial: query.get('topic') ?? '' });

/** @type {Field} */
const prefixField = { name: 'prefix', label: 'Prefix of the restored topics and groups', initial: 'old.' };

/** @param {number} ms */
export const exactTime = (ms) => new Date(ms).toISOString();

/** @param {Restore} restore */
const copyDetails = (restore) => findingList(restore.findings,
  table('restored', restore.topics, 'No topic has history at that time.', [
    ['Topic', (t) => t.topic, (t) => (restore.dryRun ? t.topic : link(t.topic, 'topic', { name: t.topic }))], ['Copy of', (t) => t.of], ['Partitions', (t) => t.partitions.length],
    ['Offsets', (t) => t.partitions.reduce((sum, p) => sum + p.end - p.start, 0)],
  ], previewRows));

/** @type {Kind} */
const copyHere = (mirror, query) => ({
  title: 'Copy here', action: 'Restore', about: 'Create topics and groups on this cluster as they were. The source and the mirror are not touched.',
  fields: [timeField(query), topicsField(query), prefixField],
  async preview({ at, topics, prefix }) {
    /** @type {Restore} */
    const plan = await send(url`mirrors/${mirror}/restores`, { at, topics: list(topics), prefix, dryRun: true });
    return {
      details: copyDetails(plan), confirm: mirror, warning: `This creates ${count(plan.topics.length, 'topic')} here, as of ${time(plan.at)}.`,
      async run() {
        /** @type {Restore} */
        const done = await send(url`mirrors/${mirror}/restores`, { at: exactTime(plan.at), topics: list(topics), prefix });
        const ok = !done.groups.some((g) => g.fault) && !done.findings?.some((n) => n.code === 'left-out' || n.code === 'local-groups');
        return { ok, headline: `Restored ${count(done.topics.length, 'topic')} as of ${time(done.at)}${ok ? '' : ', but not every topic or group'}.`, details: copyDetails(done) };
      },
    };
  },
});

/** @param {SourceRestorePlan} plan @param {string[]} accepted */
function sourceDetails(plan, accepted) {
  const offsets = plan.offsets.length > 0 && table('offsets', plan.offsets, '', [
    ['Group', (o) => o.group], ['Partition', partitionName], ['Now', (o) => o.before, (o) => (o.before < 0 ? 'none' : o.before)], ['Restored', (o) => o.offset],
  ], previewRows);
  const acls = (plan.addAcls || plan.removeAcls) && table('acls', [...plan.addAcls?.map((acl) => ['Add', acl]) ?? [], ...plan.removeAcls?.map((acl) => ['Remove', acl]) ?? []], '', [
    ['Change', ([change]) => change], ['ACL', ([, acl]) => acl],
  ], previewRows);
  const topics = plan.topics.length > 0 && table('restored', plan.topics, '', [
    ['Topic', (t) => t.topic], ['Mode', modeText], ['Partitions', (t) => t.partitions], ['Offsets restored', (t) => t.offsets], ['Newer, to the vault', (t) => t.newer],
  ], previewRows);
  return findingList(plan.findings, topics, differenceDetails(plan.difference, accepted), offsets, acls, grantList(plan));
}

/** Offers the last step of the restores that still need it. @param {ReturnStatus} st @param {boolean} mayOperate */
export const unfinishedNotice = ({ unfinished }, mayOperate) => unfinished && notice('warn', el('strong', `Retention and compaction are still off for ${names(unfinished)}`),
  el('p', 'Finish the restore once the applications have read the restored records.'), mayOperate && link('Finish…', 'restore', { how: 'finish' }));

const sourceFields = [adminField('of a user that may make the changes (empty for the mirror’s)'), acceptField];

/** @param {string} mirror @param {Record<string, string>} values @param {SourceRestoreRequest} options @returns {Promise<Plan>} */
async function previewAtSource(mirror, values, options) {
  const admin = await properties(values.admin);
  const order = { ...options, adminConfig: admin.properties, accept: list(values.accept) };
  /** @type {SourceRestorePlan} */
  const plan = await send(url`mirrors/${mirror}/source-restore/preview`, order);
  const replaced = plan.topics.filter((t) => t.mode === 'replace').map((t) => t.topic);
  return {
    details: [admin.warnings && notice('warn', paragraphs(admin.warnings)), sourceDetails(plan, order.accept)],
    blocked: (!plan.plan || Boolean(plan.blockers)) && 'The restore is blocked.', harms: harmsOf(plan.difference, order.accept), confirm: mirror,
    warning: [order.finish ? `Plan ${plan.plan} turns retention and compaction back on in cluster ${plan.clusterId}.` : `Plan ${plan.plan} writes to cluster ${plan.clusterId}, as of ${time(plan.at)}.`,
      replaced.length > 0 && `It deletes and recreates ${names(replaced)} there.`, renumberWarning(plan.topics), acceptance(order.accept)].filter(Boolean).join(' '),
    async run(report) {
      await send(url`mirrors/${mirror}/source-restore`, { ...order, at: order.finish ? '' : exactTime(plan.at), plan: plan.plan });
      return follow(mirror, report, (st) => st.phase === 'done', order.finish ? 'The restore is finished.' : 'The source is restored.', 'restore');
    },
  };
}

/**
 * @param {string} title @param {string} about @param {(query: URLSearchParams) => Field[]} fields
 * @param {(values: Record<string, string>) => Partial<SourceRestoreRequest>} options @returns {Kind}
 */
const atSource = (title, about, fields, options) => (mirror, query) => ({
  title, about, action: 'Restore at the source', fields: [timeField(query), ...fields(query), ...sourceFields],
  preview: (values) => previewAtSource(mirror, values, { at: values.at, ...options(values) }),
});

/** @type {Kind} */
const finish = (mirror) => ({
  title: 'Finish', action: 'Finish the restore', about: 'Give the topics that were restored at the source their retention and compaction back.',
  fields: [{ name: 'topics', label: 'Topics (comma-separated; empty for all that are waiting)' }, ...sourceFields],
  preview: (values) => previewAtSource(mirror, values, { at: '', finish: true, topics: list(values.topics) }),
});

/** @type {Record<string, Kind>} */
export const restores = {
  copy: copyHere,
  create: atSource('Copy to the source', 'Create new topics and groups at the source, next to the damaged ones.',
    (query) => [topicsField(query), prefixField, renumberField], (v) => ({ topics: list(v.topics), prefix: v.prefix, renumber: list(v.renumber) })),
  replace: atSource('Replace at the source', 'Delete topics at the source and recreate them as they were. Newer records go to the vault first. Stop their clients.',
    (query) => [topicsField(query, ''), { name: 'fence', kind: 'checkbox', label: 'Stop the producers with a DENY ACL meanwhile (needs a super user)' },
      { name: 'noFence', more: true, kind: 'checkbox', label: 'Continue if Kafka cannot be fenced, because I have stopped the producers' }, renumberField],
    (v) => ({ replace: list(v.topics), fenceAcl: Boolean(v.fence), noFence: Boolean(v.noFence), renumber: list(v.renumber) })),
  offsets: atSource('Group offsets', 'Set a group’s offsets at the source back to what they were. Stop its consumers.',
    (query) => [{ name: 'group', label: 'Group', initial: query.get('group') ?? '' }], (v) => ({ groups: [v.group] })),
  acls: atSource('ACLs', 'Add the ACLs that were removed at the source since, and remove those that were added.',
    () => [{ name: 'keep', kind: 'checkbox', label: 'Remove nothing' }], (v) => ({ acls: true, keepNewAcls: Boolean(v.keep) })),
  finish,
};

/** @param {string} mirror @returns {Operation} */
export const abortRestore = (mirror) => ({
  title: 'Abort the restore', action: 'Abort', about: 'End the restore at the source, and put back what it has changed.', fields: [forceField],
  preview: async ({ force }) => ({
    details: paragraphs([progressOf(await get(url`mirrors/${mirror}/source-restore`))]), confirm: mirror,
    warning: force
      ? 'Nothing is put back. Topics at Kafka may stay incomplete, and keep the temporary settings and the ACL fence.'
      : 'Topics that the restore has created are deleted, and those that it has deleted are put back where that is possible. The result names any that are not.',
    run: (report) => abort(mirror, 'restore', Boolean(force), report),
  }),
});

/** @param {string} mirror @param {string} prefix @returns {Operation} */
export const discard = (mirror, prefix) => ({
  title: `Discard ${prefix}*`, action: 'Discard', about: 'Delete a restored copy from this cluster.', fields: [],
  async preview() {
    /** @type {(dryRun: boolean) => Promise<Done>} */
    const request = (dryRun) => send(url`mirrors/${mirror}/restores?prefix=${prefix}` + (dryRun ? '&dryRun=true' : ''), undefined, 'DELETE');
    return {
      details: paragraphs((await request(true)).message), confirm: prefix, warning: 'Anything that clients have written to the copy is deleted with it.',
      run: async () => ({ ok: true, headline: 'The copy is deleted.', details: paragraphs((await request(false)).message) }),
    };
  },
});
