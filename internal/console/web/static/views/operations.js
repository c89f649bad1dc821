import { h } from '../lib/preact.js';
import { useState } from '../lib/hooks.js';
import { get } from '../api.js';
import { time } from '../format.js';
import { Flow } from '../operations/flow.js';
import { deleteDrill, drill, verify } from '../operations/rehearsals.js';
import { LatestReturn, abortReturn, fence, returnToKafka } from '../operations/return.js';
import { failback, failover, switchover } from '../operations/sides.js';
import { usePoll } from '../poll.js';
import { href } from '../route.js';
import { table } from '../ui/table.js';
import { card, el, link, loaded, notice, page } from '../ui/widgets.js';
/** @import { ViewProps } from '../route.js' */

const operations = new Map(Object.entries({ drill, verify, failover, switchover, failback, return: returnToKafka, fence }));

/** @param {ViewProps} props */
function Drills({ mirror, session }) {
  /** @type {import('../poll.js').Polled<import('api').DrillList>} */
  const polled = usePoll(() => get('drills'), 2000);
  return card('Existing drills', loaded(polled, ({ drills }) => table('drills', drills.filter((d) => d.mirror === mirror), 'There are none.', [
    ['Drill', (d) => d.drill, (d) => link(d.drill, 'topics', { topics: `drill.${d.drill}.` })], ['Started', (d) => time(d.at)], ['State', (d) => d.state],
    ['Partitions', (d) => d.partitions], ['Offline', (d) => d.offline],
    ['Action', () => '', (d) => !session.readOnly && link('Delete…', 'operations', { op: 'drill', delete: d.drill })],
  ])));
}

/** @param {ViewProps} props */
export function Operations(props) {
  const { session, mirror, query } = props;
  const chosen = operations.get(query.get('op') ?? '') ?? drill;
  const [ended, setEnded] = useState(0); // reloads the lists, which would otherwise contradict a result
  const deleted = query.get('delete');
  const operation = deleted ? deleteDrill(deleted) : query.has('abort') ? abortReturn(mirror) : chosen(mirror);
  return page('Operations', `Mirror ${mirror} on cluster ${session.clusterId}`,
    el('.tabs', [...operations].map(([op, make]) => h('a', { href: href('operations', { op }), 'aria-current': make === chosen ? 'page' : undefined }, make(mirror).title))),
    session.readOnly ? notice('plain', 'Operations need the admin token.') : h(Flow, { operation, onEnd: () => setEnded(ended + 1) }),
    chosen === drill && h(Drills, { ...props, key: ended }), chosen === returnToKafka && h(LatestReturn, { ...props, key: ended }));
}
