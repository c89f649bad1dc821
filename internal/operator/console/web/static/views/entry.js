// One vault entry: its records, export and replay.
import { h } from '../lib/preact.js';
import { useState } from '../lib/hooks.js';
import { get, lines, messageOf, request, url } from '../api.js';
import { bytes, count, number, offsets, time, visible } from '../format.js';
import { Flow } from '../operations/flow.js';
import { replay } from '../operations/replay.js';
import { usePoll } from '../poll.js';
import { historyLink, partitionName } from '../ui/mirrorparts.js';
import { table } from '../ui/table.js';
import { badge, button, card, el, facts, loaded, notice, page, paragraphs } from '../ui/widgets.js';

/** @typedef {{ value: string | null, valueBase64?: string }} Valued */
/** @typedef {Valued & { offset: number, timestamp: number, key: string | null, keyBase64?: string, headers?: (Valued & { key: string })[], control?: string }} Exported */

const recordsPerPage = 50;
const previewLength = 120;

/** @param {string} path @param {number} skip */
async function loadRecords(path, skip) {
  /** @type {Exported[]} */
  const records = [];
  for await (const line of lines(await request(`${path}&format=json`))) {
    if (records.length === recordsPerPage) return { records, more: true };
    if (skip-- <= 0) records.push(JSON.parse(line));
  }
  return { records, more: false };
}

/** @param {string | null} text @param {string} [base64] */
function content(text, base64) {
  const all = base64 ?? text;
  if (all === null) return el('span.muted', 'null');
  const shown = visible(all);
  return [base64 && badge('plain', 'base64'),
    shown.length > previewLength ? el('details', el('summary', el('code', `${shown.slice(0, previewLength)}…`)), el('code', shown)) : el('code', shown)];
}

/** @param {{ path: string, skip: number, setSkip: (n: number) => void }} props */
function Records({ path, skip, setSkip }) {
  const polled = usePoll(() => loadRecords(path, skip), Infinity);
  return loaded(polled, ({ records, more }) => [
    table('records', records, 'This entry has no records.', [
      ['Offset', (r) => r.offset], ['Timestamp', (r) => time(r.timestamp)],
      ['Key', (r) => r.keyBase64 ?? r.key ?? '', (r) => !r.control && content(r.key, r.keyBase64)],
      ['Value', (r) => r.valueBase64 ?? r.value ?? '', (r) => (r.control ? badge('plain', `${r.control} marker`) : content(r.value, r.valueBase64))],
      ['Headers', (r) => JSON.stringify(r.headers ?? []), (r) => r.headers?.map((x) => el('', `${visible(x.key)}: `, content(x.value, x.valueBase64)))],
    ]),
    (more || skip > 0) && el('.row', button('Earlier records', () => setSkip(skip - recordsPerPage), skip === 0), button('Later records', () => setSkip(skip + recordsPerPage), !more)),
  ]);
}

/** @param {{ path: string, name: string }} props */
function Export({ path, name }) {
  const [state, setState] = useState({ busy: false, error: '' });
  /** @param {string} format @param {string} extension */
  const save = async (format, extension) => {
    setState({ busy: true, error: '' });
    try {
      const file = URL.createObjectURL(await (await request(`${path}&format=${format}`)).blob());
      Object.assign(document.createElement('a'), { href: file, download: `${name}.${extension}` }).click();
      URL.revokeObjectURL(file);
      setState({ busy: false, error: '' });
    } catch (error) {
      setState({ busy: false, error: messageOf(error) });
    }
  };
  return el('.row', button('Export JSON lines', () => save('json', 'jsonl'), state.busy), button('Export segment', () => save('segments', 'log'), state.busy),
    state.error && notice('fail', `The export failed: ${state.error}`));
}

/** @param {import('../route.js').ViewProps} props */
export function Entry({ session, mirror, query }) {
  const id = query.get('id') ?? '';
  const node = Number(query.get('node') ?? session.nodeId);
  const [skip, setSkip] = useState(0);
  /** @type {import('../poll.js').Polled<import('api').VaultEntry>} */
  const polled = usePoll(() => get(url`vault/${id}?on=${node}`), 5000);
  const path = url`vault/${id}/export?on=${node}`;
  return page('Vault entry', `${visible(id)} on broker ${node}`, loaded(polled, (e) => [
    e.damaged && notice('fail', `This entry is damaged: ${e.damaged}`),
    card('', facts({
      Partition: mirror ? historyLink(e) : partitionName(e), Offsets: offsets(e.from, e.to), Records: number(e.records),
      'Below the high watermark': number(e.recordsBelowHighWatermark), Size: bytes(e.bytes), Cause: e.cause, Saved: time(e.at),
    }), paragraphs([e.note, ...(e.replays ?? []).map((r) => `${count(r.records, 'record')} replayed into ${partitionName(r)} at ${time(r.at)}.`)])),
    session.readOnly ? notice('plain', 'Viewing, exporting and replaying records needs the admin token.') : [
      card('Records', h(Export, { path, name: `${partitionName(e)}-${e.from}` }), h(Records, { key: skip, path, skip, setSkip })),
      h(Flow, { operation: replay(e, node) }),
    ],
  ]));
}
