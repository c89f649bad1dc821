// The records that wait after a return, beside the newer ones of their keys.
import { h } from '../lib/preact.js';
import { get, url } from '../api.js';
import { visible } from '../format.js';
import { reviewTable } from '../operations/return.js';
import { usePoll } from '../poll.js';
import { findingList } from '../ui/findings.js';
import { table } from '../ui/table.js';
import { Ago, card, el, loaded, notice, page, paragraphs } from '../ui/widgets.js';

/** @param {string | undefined} text */
const excerpt = (text, otherwise = 'None') => (text ? el('code', visible(text)) : el('span.muted', otherwise));

/** @param {import('api').ReviewTopic} topic */
function topicCard({ topic, summary, comparison }) {
  if (!comparison) return null;
  return card(visible(topic), paragraphs([summary]), comparison.samples && [
    el('p.muted', 'These rows are samples, and long values are shortened. An export has the whole records.'),
    table(`samples of ${topic}`, comparison.samples, '', [
      ['Key', (s) => s.key, (s) => excerpt(s.key)],
      ['Waiting record', (s) => s.value, (s) => excerpt(s.value)],
      ['Newer record on this cluster', (s) => s.newer ?? '', (s) => excerpt(s.newer, s.unchanged ? 'None' : 'Unknown')],
    ]),
  ]);
}

/** @param {import('api').ReturnStatus} st */
function nothingWaits({ phase, unsearched }) {
  if (unsearched) return notice('warn', `Not every vault could be searched for waiting records: ${unsearched}.`);
  if (phase && phase !== 'done' && phase !== 'aborted') return notice('plain', 'The return in progress lists its records when it ends. No other record is waiting.');
  return notice('pass', 'No record is waiting.');
}

/** @param {import('../route.js').ViewProps} props */
export function Review({ session, mirror }) {
  // The nodes read logs for a comparison, so it is loaded once.
  /** @type {import('../poll.js').Polled<import('api').ReturnStatus>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/return/` + (session.readOnly ? 'waiting' : 'review')), Infinity);
  const age = polled.data && [' Read ', h(Ago, { at: polled.at }), '; reload the page to read them again.'];
  return page('Review', ['The records that wait in the vault until you replay or waive them.', age], loaded(polled, (st) => (st.review?.entries || st.review?.byId ? [
    card('', reviewTable(st)),
    session.readOnly && notice('plain', 'Comparing the records with newer ones needs the admin token.'),
    st.review.topics.map(topicCard),
    card('Decide', findingList(st.findings?.filter((f) => f.severity === 'warning' || (f.severity === 'later' && f.code !== 'wait')))),
  ] : nothingWaits(st))));
}
