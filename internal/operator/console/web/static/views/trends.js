import { h } from '../lib/preact.js';
import { gather, url } from '../api.js';
import { bytes, count, duration, number, total } from '../format.js';
import { usePoll } from '../poll.js';
import { Chart } from '../ui/chart.js';
import { Ago, card, el, loaded, partial } from '../ui/widgets.js';
/** @import { Sample, Summary } from 'api' */

const sampleMs = 5000;
const windowMs = 3_600_000;

/** @param {number | undefined} n */
const rate = (n) => (n === undefined ? 'unknown' : `${bytes(n)}/s`);

/**
 * Adds up the nodes' samples. A time that a node has no sample of is a gap, not a lower value.
 * @param {Sample[]} samples @param {number} nodes how many have responded
 * @param {number} [mirrored] the mirror's partitions, if other nodes have not responded. Their share is then unknown.
 */
export function combine(samples, nodes, mirrored) {
  /** @type {Map<number, Sample[]>} */
  const byTime = new Map();
  for (const s of samples) byTime.set(s.at, [...byTime.get(s.at) ?? [], s]);
  const newest = Math.max(...byTime.keys());
  const oldest = Math.max(Math.min(...byTime.keys()), newest - windowMs);
  const step = byTime.get(newest)?.[0].everyMs ?? sampleMs;
  const points = [];
  for (let at = Math.ceil(oldest / step) * step; at <= newest; at += step) {
    const all = byTime.get(at) ?? [];
    const whole = all.length >= nodes;
    const covered = whole && total(all.map((s) => s.mirroring)) >= (mirrored ?? 0);
    const ofClients = (/** @type {number} */ sum) => (whole && (sum > 0 || mirrored === undefined) ? sum : null);
    const known = covered && all.some((s) => s.mirroring > 0) && all.every((s) => s.lossMs >= 0);
    points.push({
      at: at / 1000,
      loss: known ? Math.max(...all.map((s) => s.lossMs)) : null,
      lag: known && all.every((s) => s.lagRecords >= 0) ? total(all.map((s) => s.lagRecords)) : null,
      rate: covered ? total(all.map((s) => s.bytesPerSecond)) : null,
      written: ofClients(total(all.map((s) => s.writtenPerSecond))),
      read: ofClients(total(all.map((s) => s.readPerSecond))),
    });
  }
  return points;
}

/** @param {import('api').LossSum | undefined} loss */
function lagOf(loss) {
  if (!loss?.stale) return loss ? count(loss.records, 'record') : 'unknown';
  return ['unknown', el('small.muted', ` (${count(loss.records, 'record')} `, h(Ago, { at: loss.seenAt }), ')')];
}

/** @param {import('../route.js').ViewProps & { summary: Summary }} props */
export function Trends({ session, mirror, summary: { status, partitions, promoted } }) {
  /** @type {import('../poll.js').Polled<import('../api.js').Gathered<Sample>>} */
  const polled = usePoll(() => gather(session, url`mirrors/${mirror}/trend`), sampleMs);
  const loss = status.loss?.unknown === 0 ? status.loss : undefined;
  return loaded(polled, ({ items, missing }) => {
    const points = combine(items, session.nodes.length - missing.length, missing.length > 0 ? partitions - promoted : undefined);
    /** @param {string} label @param {import('preact').ComponentChildren} now @param {'loss' | 'lag' | 'rate' | 'written' | 'read'} field @param {(n: number) => string} format */
    const chart = (label, now, field, format) => card(label, el('p.figure', now), points.length === 0 ? el('p.empty', 'The first sample is on its way.')
      : h(Chart, { key: label, label, format, times: points.map((p) => p.at), values: points.map((p) => p[field]) }));
    /** @param {string} label @param {'rate' | 'written' | 'read'} field */
    const traffic = (label, field) => {
      const now = points.at(-1)?.[field] ?? points.at(-2)?.[field] ?? undefined;
      return chart(label, now && field !== 'rate' && missing.length > 0 ? `${rate(now)} or more` : rate(now), field, rate);
    };
    return [partial(missing), el('.thirds', status.state.startsWith('STOP')
      ? [traffic('Written by clients', 'written'), traffic('Read by clients', 'read')]
      : [chart('Recovery point (RPO)', duration(loss?.ms), 'loss', duration),
        chart('Lag', lagOf(loss), 'lag', number),
        traffic('Throughput', 'rate')])];
  });
}
