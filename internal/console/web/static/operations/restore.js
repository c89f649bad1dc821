// Restores from the history: a copy on this cluster, or a change at the source.
import { get, send, url } from '../api.js';
import { count, time } from '../format.js';
import { partitionName } from '../ui/mirrorparts.js';
import { previewRows, table } from '../ui/table.js';
import { link, notice, paragraphs } from '../ui/widgets.js';
import { adminField, follow, list, notes, progressOf, properties } from './return.js';
/** @import { Done, Restore, SourceRestorePlan, SourceRestoreRequest } from 'api' */
/** @import { Field, Operation } from './flow.js' */

/** @typedef {(mirror: string, query: URLSearchParams) => Operation} Kind The query has the initial values. */

/** @param {URLSearchParams} query @returns {Field} */
const timeField = (query) => ({ name: 'at', label: 'Time (RFC 3339 with a zone, or how long ago, such as 90m)', initial: query.get('at') ?? '' });

/** @param {URLSearchParams} query @param {string} [empty] @returns {Field} */
const topicsField = (query, empty = '; empty for all') => ({ name: 'topics', label: `Topics (comma-separated${empty})`, initial: query.get('topic') ?? '' });

/** @type {Field} */
const prefixField = { name: 'prefix', label: 'Prefix of the restored topics and groups', initial: 'old.' };

/** @param {number} ms */
export const exactTime = (ms) => new Date(ms).toISOString();

/** @param {Restore} restore */
const copyDetails = (restore) => [
  restore.warnings.map((text) => notice('warn', paragraphs([text]))),
  table('restored', restore.topics, 'No topic has history at that time.', [
    ['Topic', (t) => t.topic, (t) => (restore.dryRun ? t.topic : link(t.topic, 'topic', { name: t.topic }))], ['Copy of', (t) => t.of], ['Partitions', (t) => t.partitions.length],
    ['Offsets', (t) => t.partitions.reduce((sum, p) => sum + p.end - p.start, 0)],
  ], previewRows),
  notes([...restore.message, ...restore.groups.filter((g) => g.fault).map((g) => `${g.group}: ${g.fault}`)]),
];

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
        const ok = !done.groups.some((g) => g.fault);
        return { ok, headline: `Restored ${count(done.topics.length, 'topic')} as of ${time(done.at)}${ok ? '' : ', but not every group'}.`, details: copyDetails(done) };
      },
    };
  },
});

/** @param {SourceRestorePlan} plan */
const sourceDetails = (plan) => [
  plan.blockers?.map((text) => notice('warn', paragraphs([text]))),
  plan.topics.length > 0 && table('restored', plan.topics, '', [
    ['Topic', (t) => t.topic], ['Mode', (t) => t.mode], ['Partitions', (t) => t.partitions], ['Offsets restored', (t) => t.offsets], ['Newer, to the vault', (t) => t.newer],
  ], previewRows),
  plan.offsets.length > 0 && table('offsets', plan.offsets, '', [
    ['Group', (o) => o.group], ['Partition', partitionName], ['Now', (o) => o.before, (o) => (o.before < 0 ? 'none' : o.before)], ['Restored', (o) => o.offset],
  ], previewRows),
  (plan.addAcls || plan.removeAcls) && table('acls', [...plan.addAcls?.map((acl) => ['Add', acl]) ?? [], ...plan.removeAcls?.map((acl) => ['Remove', acl]) ?? []], '', [
    ['Change', ([change]) => change], ['ACL', ([, acl]) => acl],
  ], previewRows),
  notes(plan.message),
];

/**
 * @param {string} title @param {string} about @param {(query: URLSearchParams) => Field[]} fields
 * @param {(values: Record<string, string>) => Partial<SourceRestoreRequest>} options @returns {Kind}
 */
const atSource = (title, about, fields, options) => (mirror, query) => ({
  title, about, action: 'Restore at the source', fields: [timeField(query), ...fields(query), adminField('of a user that may make the changes (empty for the mirror’s)')],
  async preview(values) {
    const admin = await properties(values.admin);
    const order = { at: values.at, adminConfig: admin.properties, ...options(values) };
    /** @type {SourceRestorePlan} */
    const plan = await send(url`mirrors/${mirror}/source-restore/preview`, order);
    const replaced = plan.topics.filter((t) => t.mode === 'replace').map((t) => t.topic);
    return {
      details: [admin.warnings && notice('warn', paragraphs(admin.warnings)), sourceDetails(plan)],
      blocked: (!plan.plan || Boolean(plan.blockers)) && 'The restore is blocked.', confirm: mirror,
      warning: `Plan ${plan.plan} writes to cluster ${plan.clusterId}, as of ${time(plan.at)}.${replaced.length > 0 ? ` It deletes and recreates ${replaced.join(', ')} there.` : ''}`,
      async run(report) {
        await send(url`mirrors/${mirror}/source-restore`, { ...order, at: exactTime(plan.at), plan: plan.plan });
        return follow(mirror, report, (st) => st.phase === 'done', 'The source is restored.', 'restore');
      },
    };
  },
});

/** @type {Record<string, Kind>} */
export const restores = {
  copy: copyHere,
  create: atSource('Copy to the source', 'Create new topics and groups at the source, next to the damaged ones.',
    (query) => [topicsField(query), prefixField], (v) => ({ topics: list(v.topics), prefix: v.prefix })),
  replace: atSource('Replace at the source', 'Delete topics at the source and recreate them as they were. Newer records go to the vault first. Stop their clients.',
    (query) => [topicsField(query, ''), { name: 'fence', kind: 'checkbox', label: 'Stop the producers with a DENY ACL meanwhile (needs a super user)' }],
    (v) => ({ replace: list(v.topics), fenceAcl: Boolean(v.fence) })),
  offsets: atSource('Group offsets', 'Set a group’s offsets at the source back to what they were. Stop its consumers.',
    (query) => [{ name: 'group', label: 'Group', initial: query.get('group') ?? '' }], (v) => ({ groups: [v.group] })),
  acls: atSource('ACLs', 'Add the ACLs that were removed at the source since, and remove those that were added.',
    () => [{ name: 'keep', kind: 'checkbox', label: 'Remove nothing' }], (v) => ({ acls: true, keepNewAcls: Boolean(v.keep) })),
};

/** @param {string} mirror @returns {Operation} */
export const abortRestore = (mirror) => ({
  title: 'Abort the restore', action: 'Abort', about: 'End the restore at the source.', fields: [],
  preview: async () => ({
    details: paragraphs([progressOf(await get(url`mirrors/${mirror}/source-restore`))]), confirm: mirror, warning: 'A topic that the restore has deleted does not come back.',
    async run(report) {
      await send(url`mirrors/${mirror}/source-restore/abort`, {});
      return follow(mirror, report, (st) => st.phase === 'aborted', 'The restore is aborted.', 'restore');
    },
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
