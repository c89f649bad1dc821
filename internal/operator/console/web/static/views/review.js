// The records that wait after a return, beside the newer ones of their keys.
import { get, url } from '../api.js';
import { visible } from '../format.js';
import { reviewTable } from '../operations/return.js';
import { usePoll } from '../poll.js';
import { findingList } from '../ui/findings.js';
import { table } from '../ui/table.js';
import { card, el, loaded, notice, page, paragraphs } from '../ui/widgets.js';

/** @param {string | undefined} text */
const excerpt = (text, otherwise = 'None') => (text ? el('code', visible(text)) : el('span.muted', otherwise));

/** @param {import('api').ReviewTopic} topic */
function topicCard({ topic, summary, comparison, waiting, overtaken }) {
  if (!comparison) return null;
  // A key can have changed although no newer record is shown: it was not compared, or retention has removed that record.
  const withNewer = comparison.samples?.filter((s) => s.newer).length;
  const isKnown = comparison.compared >= waiting && (!overtaken || Boolean(withNewer));
  return card(visible(topic), paragraphs([summary]), comparison.samples && table(`samples of ${topic}`, comparison.samples, '', [
    ['Key', (s) => s.key, (s) => excerpt(s.key)],
    ['Waiting record', (s) => s.value, (s) => excerpt(s.value)],
    ['Newest record of the key', (s) => s.newer ?? '', (s) => excerpt(s.newer, isKnown ? 'None' : 'Unknown')],
  ]));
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
  return page('Review', 'The records that wait in the vault until you replay or waive them.', loaded(polled, (st) => (st.review?.entries || st.review?.byId ? [
    card('', reviewTable(st)),
    session.readOnly && notice('plain', 'Comparing the records with newer ones needs the admin token.'),
    st.review.topics.map(topicCard),
    card('Decide', findingList(st.findings?.filter((f) => f.severity === 'warning' || (f.severity === 'later' && f.code !== 'wait')))),
  ] : nothingWaits(st))));
}
