// Renumbered topics, and the translation of offsets that applications store outside Kafka.
import { h } from '../lib/preact.js';
import { useState } from '../lib/hooks.js';
import { messageOf, send, url } from '../api.js';
import { time } from '../format.js';
import { partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { bound, el, folded, form, notice } from '../ui/widgets.js';
import { names } from './difference.js';

/** @type {import('./flow.js').Field} */
export const renumberField = { name: 'renumber', more: true, label: 'Renumber: topics whose committed records get new offsets, which is faster (* for all)' };

/** @param {{ mode: string, renumber?: boolean }} t */
export const modeText = (t) => (t.renumber ? `${t.mode}+renumber` : t.mode);

/** @param {{ topic: string, renumber?: boolean }[]} topics */
export function renumberWarning(topics) {
  const renumbered = topics.filter((t) => t.renumber).map((t) => t.topic);
  return renumbered.length > 0 && `The records of ${names(renumbered)} get new offsets.`;
}

/** @param {string} text @returns {import('api').StoredOffset} */
function storedOffset(text) {
  const match = /^([^:]+):(\d{1,9}):(\d{1,15})$/.exec(text);
  if (!match) throw new Error(`“${text}” is not TOPIC:PARTITION:OFFSET, such as orders:0:1200.`);
  return { topic: match[1], partition: Number(match[2]), offset: Number(match[3]) };
}

/** @param {import('../route.js').ViewProps} props */
export function Translate({ mirror }) {
  const [text, setText] = useState('');
  const [result, setResult] = useState(/** @type {Partial<import('api').Translation> & { error?: string }} */ ({}));
  async function submit() {
    try {
      setResult(await send(url`mirrors/${mirror}/translate`, { offsets: text.trim().split(/\s+/).map(storedOffset) }));
    } catch (e) {
      setResult({ error: messageOf(e) });
    }
  }
  return folded('Translate stored offsets after a return or a restore',
    form(submit, el('label', 'Next offsets to read, as TOPIC:PARTITION:OFFSET', h('textarea', { rows: 3, ...bound(text, setText) })),
      el('.row', h('button', null, 'Translate'))),
    result.error && notice('fail', result.error),
    result.offsets && table('translated', result.offsets, '', [
      ['Partition', partitionName], ['Offset', (o) => String(o.offset)], ['At Kafka', (o) => String(o.kafkaOffset)],
      ['Plan', (o) => o.plan], ['Started', (o) => time(o.at)],
    ]));
}
