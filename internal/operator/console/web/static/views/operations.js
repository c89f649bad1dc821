import { h } from '../lib/preact.js';
import { useState } from '../lib/hooks.js';
import { get, url } from '../api.js';
import { time } from '../format.js';
import { Flow } from '../operations/flow.js';
import { deleteDrill, drill, verify } from '../operations/rehearsals.js';
import { Translate } from '../operations/renumber.js';
import { LatestReturn, abortReturn, fence, resumeReturn, returnToKafka } from '../operations/return.js';
import { failback, failover, rollback, switchover } from '../operations/sides.js';
import { usePoll } from '../poll.js';
import { href } from '../route.js';
import { table } from '../ui/table.js';
import { card, el, link, loaded, notice, page } from '../ui/widgets.js';
/** @import { ViewProps } from '../route.js' */

const operations = new Map(Object.entries({
  drill, verify, failover, switchover, return: returnToKafka, 'resume-return': resumeReturn, 'abort-return': abortReturn, failback, rollback, fence,
}));

/**
 * Drills keep their disk space, also when no new one can be started. So they are listed beside every operation.
 * @param {ViewProps & { isWanted: boolean }} props `isWanted` shows an empty list too
 */
function Drills({ mirror, session, isWanted }) {
  /** @type {import('../poll.js').Polled<import('api').DrillList>} */
  const polled = usePoll(() => get('drills'), 2000);
  if (!isWanted && !polled.data?.drills.some((d) => d.mirror === mirror)) return null;
  return card('Existing drills', loaded(polled, ({ drills }) => table('drills', drills.filter((d) => d.mirror === mirror), 'There are none.', [
    ['Drill', (d) => d.drill, (d) => link(d.drill, 'topics', { topics: `drill.${d.drill}.` })], ['Started', (d) => time(d.at)], ['State', (d) => d.state],
    ['Partitions', (d) => d.partitions], ['Offline', (d) => d.offline],
    ['Action', () => '', (d) => !session.readOnly && link('Delete…', 'operations', { op: 'drill', delete: d.drill })],
  ])));
}

/** @param {ViewProps} props */
export function Operations(props) {
  const { session, mirror, query } = props;
  const [ended, setEnded] = useState(0); // reloads the lists, which would otherwise contradict a result
  /** @type {import('../poll.js').Polled<import('api').Summary>} */
  const polled = usePoll(() => get(url`mirrors/${mirror}/summary`), 5000, ended);
  const situation = polled.data?.status.situation;
  // An abort can be forced in every phase of a return.
  const offered = [...situation?.operations ?? [], ...situation?.returnStartedAt ? ['abort-return'] : []];
  const [fixed] = useState({ op: query.get('op') }); // the page keeps its operation when the situation changes
  fixed.op ??= [situation?.suggested ?? '', ...offered].find((name) => operations.has(name)) ?? null;
  const { op } = fixed;
  const deleted = query.get('delete');
  const operation = deleted ? deleteDrill(deleted) : operations.get(op ?? '')?.(mirror);
  return page('Operations', `Mirror ${mirror} on cluster ${session.clusterId}${situation ? `. ${situation.happening}.` : ''}`,
    el('.tabs', [...operations].filter(([name]) => name === op || offered.includes(name)).map(([name, make]) =>
      h('a', { href: href('operations', { op: name }), 'aria-current': name === op ? 'page' : undefined }, make(mirror).title))),
    session.readOnly ? notice('plain', 'Operations need the admin token.')
      : operation ? h(Flow, { operation, onEnd: () => setEnded(ended + 1) }) : loaded(polled, () => notice('plain', 'No operation applies now.')),
    op?.endsWith('return') && h(LatestReturn, { ...props, key: ended }),
    h(Drills, { ...props, isWanted: op === 'drill', key: `drills ${ended}` }),
    !session.readOnly && h(Translate, props));
}
