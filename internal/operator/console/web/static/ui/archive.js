import { get } from '../api.js';
import { usePoll } from '../poll.js';
import { checkList } from './mirrorparts.js';
import { card, notice } from './widgets.js';
/** @import { ArchiveCheck } from 'api' */
/** @import { Polled } from '../poll.js' */

/** How far the archive reaches. A node without an archive shows nothing. */
export function Archive() {
  /** @type {Polled<ArchiveCheck>} */
  const polled = usePoll(() => get('archive'), 5000);
  const items = polled.data?.items ?? [];
  return items.length > 0 && card('Archive', polled.stale ? notice('warn', 'Unknown: there is no current report') : checkList(items));
}
