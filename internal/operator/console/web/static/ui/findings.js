// The ranked findings of a preview or a result.
import { number, visible } from '../format.js';
import { el, folded, notice, prose } from './widgets.js';
/** @import { Finding } from 'api' */
/** @import { ComponentChildren as Children } from 'preact' */

const subjectsShown = 10;
const commandsShown = 3;

/** The options of the forms, by the flags that a node's messages name. @type {Record<string, string>} */
const options = {
  '--append': 'Append', '--rebuild': 'Rebuild', '--renumber': 'Renumber', '--allow-expiry': 'Allow expiry', '--accept': 'Accept',
  '--admin-config': 'Client properties', '--move-clients': 'Take running clients along', '--keep-broker-settings': 'Change no broker setting',
  '--carry acls': 'Give Kafka this cluster’s ACLs', '--carry quotas': 'Give Kafka this cluster’s client quotas', '--prefix': 'Prefix',
  '--fence-acl': 'Stop the producers with a DENY ACL', '--keep-new-acls': 'Remove nothing', '--to-source --finish': 'Finish', '--rollback': 'Roll back',
  '--no-fence': 'Set no fence',
};
const commandOrFlag = new RegExp(`\`[^\`]*\`|(?<![^ (])(${Object.keys(options).join('|')})(?![\\w-])`, 'g');

/** @param {string} text */
const worded = (text) => prose(text.replace(commandOrFlag, (match, flag) => (flag ? `“${options[flag]}”` : match)));

/** @param {string[]} commands */
const commandList = (commands) => commands.map((command) => el('code.command', visible(command)));

/** @param {Finding} finding */
function statement({ text, action, subjects = [], commands = [] }) {
  const head = text ?? action ?? '';
  const named = visible(subjects.slice(0, subjectsShown).join(', '));
  return [worded(head), named ? [': ', el('strong', named), '.'] : !text && !head.endsWith('.') && '.', text && action && [' ', worded(action)],
    subjects.length > subjectsShown && folded(`${number(subjects.length - subjectsShown)} more`, visible(subjects.slice(subjectsShown).join(', '))),
    commandList(commands.slice(0, commandsShown)),
    commands.length > commandsShown && folded('More commands', commandList(commands.slice(commandsShown)))];
}

/**
 * Shows the outcome, the blockers, the losses, the warnings and the steps. The rest, and `details`, are in a closed section.
 * @param {Finding[] | undefined} findings @param {...Children} details
 */
export function findingList(findings, ...details) {
  const having = (/** @type {Finding['severity'][]} */ ...severities) => (findings ?? []).filter((f) => severities.includes(f.severity));
  /** @param {import('./widgets.js').Tone} tone @param {string} title @param {Finding[]} some */
  const section = (tone, title, some, list = 'ul') => some.length > 0
    && notice(tone, el('strong', title), el(`${list}.notes`, some.map((f) => el('li', statement(f)))));
  const messages = (findings ?? []).flatMap((f) => (f.details ?? []).filter((line) => f.severity === 'detail' || line !== (f.text ?? f.action)));
  return el('.stack.findings', el('', having('outcome').map((f) => el('', statement(f)))),
    section('fail', 'Blocked', having('blocker')), section('warn', 'What is lost', having('loss')),
    section('plain', 'Warnings', having('warning', 'notice')), section('info', 'What to do', having('fix', 'before', 'start', 'after', 'later'), 'ol'),
    (messages.length > 0 || details.some(Boolean)) && folded('All details', ...details, el('ul.notes', messages.map((line) => el('li', prose(line))))));
}
