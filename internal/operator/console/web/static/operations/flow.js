// Every operation runs as preview, typed confirmation, progress and result.
import { h } from '../lib/preact.js';
import { useEffect, useRef, useState } from '../lib/hooks.js';
import { ApiError, messageOf } from '../api.js';
import { visible } from '../format.js';
import { Ago, bound, button, card, el, focus, folded, form, notice } from '../ui/widgets.js';
/** @import { ComponentChildren as Children } from 'preact' */

/** @typedef {{ name: string, label: string, kind?: 'checkbox' | 'textarea' | 'number', initial?: string, more?: boolean }} Field A checkbox's value is "on" or "". `more` folds a field away. */
/** @typedef {{ ok: boolean, headline: string, details?: Children }} Result */
/** @typedef {(text: string, fraction?: number) => void} Report */
/** @typedef {{ label: string, names: string[] }} Harm It blocks a plan until the value `accept` has its names. */
/** @typedef {{ details: Children, blocked?: string | false, harms?: Harm[], confirm: string, warning: string, run: (report: Report) => Promise<Result> }} Plan */
/** @typedef {{ values: Record<string, string>, reason: string }} Proposal Field values that suit the mirror's state. */
/** @typedef {{ title: string, about: string, action: string, fields: Field[], propose?: () => Promise<Proposal | undefined>, preview: (values: Record<string, string>) => Promise<Plan> }} Operation */

const steps = ['Options', 'Preview and confirm', 'Progress', 'Result'];

/** @param {Field} field @param {string} value @param {(value: string) => void} set */
function input({ label, kind }, value, set) {
  if (kind === 'checkbox') return el('label.choice', h('input', { type: 'checkbox', checked: Boolean(value), onChange: () => set(value ? '' : 'on') }), label);
  if (kind === 'number') return el('label', label, h('input', { type: 'number', min: 0, required: true, ...bound(value, set) }));
  return el('label', label, kind === 'textarea' ? h('textarea', { rows: 3, ...bound(value, set) }) : h('input', bound(value, set)));
}

/** @param {{ text: string, harms: Harm[], onAccept: (names: string[]) => void, onBack: () => void }} props */
function Blocked({ text, harms, onAccept, onBack }) {
  const [chosen, setChosen] = useState(/** @type {Harm[]} */ ([]));
  return form(() => onAccept(chosen.flatMap((harm) => harm.names)), notice('fail', text),
    harms.map((harm) => input({ name: '', kind: 'checkbox', label: harm.label }, chosen.includes(harm) ? 'on' : '',
      (on) => setChosen(on ? [...chosen, harm] : chosen.filter((other) => other !== harm)))),
    el('.row', harms.length > 0 && h('button', { disabled: chosen.length === 0 }, 'Preview again'), button('Back', onBack)));
}

/** @param {{ plan: Plan, action: string, onRun: () => void, onAccept: (names: string[]) => void, onBack: () => void }} props */
function Confirmation({ plan, action, onRun, onAccept, onBack }) {
  const [typed, setTyped] = useState('');
  const [at] = useState(Date.now);
  return el('.stack', el('small.muted', 'Previewed ', h(Ago, { at }), '. Nothing has been changed.'), plan.details,
    plan.blocked ? h(Blocked, { text: plan.blocked, harms: plan.harms ?? [], onAccept, onBack }) : form(() => typed === plan.confirm && onRun(),
      notice('warn', plan.warning),
      el('label', el('span', 'Type ', el('code', plan.confirm), ' to confirm'), h('input', { ref: focus, ...bound(typed, setTyped) })),
      el('.row', h('button', { class: 'danger', disabled: typed !== plan.confirm }, action), button('Back', onBack))));
}

/** @param {{ text: string, fraction?: number }} props */
function Progress({ text, fraction }) {
  const [at] = useState(Date.now);
  useEffect(() => {
    const ask = (/** @type {Event} */ e) => e.preventDefault();
    addEventListener('beforeunload', ask);
    return () => removeEventListener('beforeunload', ask);
  }, []);
  return el('.stack.tight', h('progress', Number.isFinite(fraction) ? { key: 'known', value: fraction } : { key: 'unknown' }),
    h('p', { role: 'status' }, text), el('small.muted', 'Started ', h(Ago, { at }), '. Keep this page open.'));
}

/** Only the node's own response says that an operation failed. @param {unknown} error @returns {Result} */
function failure(error) {
  const reported = error instanceof ApiError && error.status > 0 && error.status <= 500;
  return { ok: false, headline: reported ? 'The operation did not complete.' : 'The outcome is unknown. Check the overview before you try again.', details: el('p', visible(messageOf(error))) };
}

/** @param {{ operation: Operation, onEnd?: () => void }} props */
export function Flow({ operation, onEnd }) {
  const [values, setValues] = useState(() => Object.fromEntries(operation.fields.map((f) => [f.name, f.initial ?? ''])));
  const [{ busy, error, plan, accepted = [], progress, result }, setState] = useState(
    /** @type {{ busy?: boolean, error?: string, plan?: Plan, accepted?: string[], progress?: { text: string, fraction?: number }, result?: Result }} */ ({}));
  const [{ proposing, reason }, setProposal] = useState(/** @type {{ proposing?: boolean, reason?: string }} */ ({ proposing: Boolean(operation.propose) }));
  useEffect(() => {
    operation.propose?.().then((proposal) => {
      setValues((v) => ({ ...v, ...proposal?.values }));
      setProposal({ reason: proposal?.reason });
    }, (e) => setProposal({ reason: `No options could be proposed: ${visible(messageOf(e))}` }));
  }, []);
  // Harms that are accepted in a preview are forgotten with it, so they never apply to other options.
  const preview = (/** @type {string[]} */ names = []) => {
    setState({ busy: true });
    const options = names.length > 0 ? { ...values, accept: [values.accept, ...names].join(',') } : values;
    operation.preview(options).then((plan) => setState({ plan, accepted: names }), (e) => setState({ error: messageOf(e) }));
  };
  const run = async (/** @type {Plan} */ confirmed) => {
    setState({ progress: { text: 'Starting…' } });
    setState({ result: await confirmed.run((text, fraction) => setState((s) => (s.progress ? { progress: { text, fraction } } : s))).catch(failure) });
    onEnd?.();
  };
  const inputs = (/** @type {boolean} */ more) => operation.fields.filter((f) => Boolean(f.more) === more).map((f) =>
    input(f, values[f.name], (value) => setValues((v) => ({ ...v, [f.name]: value }))));
  const step = result ? 3 : progress ? 2 : plan ? 1 : 0;
  // Each step removes or disables the control that has led to it. The keyboard then continues above the new step.
  const stepList = useRef(/** @type {HTMLElement | null} */ (null));
  useEffect(() => {
    if (document.activeElement?.matches('body, :disabled')) focus(stepList.current);
  }, [step, busy]);
  return card(operation.title, el('p.muted', operation.about),
    h('ol', { class: 'steps', tabIndex: -1, ref: stepList, 'aria-label': `${operation.title}: ${steps[step]}` },
      steps.map((name, i) => h('li', { 'aria-current': i === step ? 'step' : undefined }, name))),
    step === 0 && form(preview,
      h('fieldset', { class: 'stack', disabled: busy || proposing }, reason && notice('warn', reason),
        inputs(false), operation.fields.some((f) => f.more) && folded('More options', inputs(true)),
        error && notice('fail', visible(error)), el('.row', el('button.primary', busy ? 'Previewing…' : 'Preview')))),
    plan && h(Confirmation, { plan, action: operation.action, onRun: () => run(plan), onAccept: (names) => preview([...accepted, ...names]), onBack: () => setState({}) }),
    progress && h(Progress, progress),
    result && h('div', { class: 'stack result', tabIndex: -1, ref: focus },
      notice(result.ok ? 'pass' : 'fail', el('strong', result.headline)), result.details, el('.row', button('Close', () => setState({})))));
}

/**
 * Calls `observe` twice a second until `work` ends. Only `work` decides the result.
 * @template T @param {Promise<T>} work @param {Report} report @param {() => Promise<Parameters<Report>>} observe
 */
export async function watching(work, report, observe) {
  let done = false;
  const round = async () => {
    if (done) return;
    await observe().then((progress) => report(...progress), (error) => report(`Progress is unavailable: ${messageOf(error)}`));
    setTimeout(round, 500);
  };
  round();
  try {
    return await work;
  } finally {
    done = true;
  }
}
