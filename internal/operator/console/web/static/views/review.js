// The records that wait after a return, beside the newer ones of their keys.
import { get, url } from '../api.js';
import { visible } from '../format.js';
import { reviewTable } from '../operations/return.js';
import { usePoll } from '../poll.js';
import { findingList } from '../ui/findings.js';
import { table } from '../ui/table.js';
import { card, el, loaded, notice, page, paragraphs } from '../ui/widgets.js';

/** @param {string | undefined} text */
const excerpt = (text) => (text ? el('code', visible(text)) : el('span.muted', 'None'));

/** @param {import('api').ReviewTopic} topic */
const topicCard = ({ topic, summary, comparison }) => comparison && card(visible(topic), paragraphs([summary]),
  comparison.samples && table(`samples of ${topic}`, comparison.samples, '', [
    ['Key', (s) => s.key, (s) => excerpt(s.key)],
    ['Waiting record', (s) => s.value, (s) => excerpt(s.value)],
    ['Newest record of the key', (s) => s.newer ?? '', (s) => excerpt(s.newer)],
  ]));

/** @param {import('../route.js').ViewProps} props */
export function Review({ session, mirror }) {
  // The nodes read logs for a comparison, so it is loaded once.
  /** @type {import('../poll.js').Polled<import('api').ReturnStatus>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/return` + (session.readOnly ? '' : '/review')), Infinity);
  return page('Review', 'The records that the last return has left in the vault.', loaded(polled, (st) => (st.review?.entries ? [
    card('', reviewTable(st)),
    session.readOnly && notice('plain', 'Comparing the records with newer ones needs the admin token.'),
    st.review.topics.map(topicCard),
    card('Decide', findingList(st.findings?.filter((f) => f.severity === 'warning' || (f.severity === 'later' && f.code !== 'wait')))),
  ] : notice('pass', 'No record is waiting.'))));
}
