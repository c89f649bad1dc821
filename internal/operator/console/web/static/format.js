// Values as text. A negative or absent number is unknown, and is never shown as zero.

const digits = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 });

/** @param {number | undefined} n */
export const number = (n) => (n === undefined || n < 0 ? 'unknown' : digits.format(n));

/** @param {number} n @param {string} noun */
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`;

/** @param {[number, string][]} units ascending @returns {(n: number | undefined) => string} */
const scaled = (units) => (n) => {
  if (n === undefined || n < 0) return 'unknown';
  const [size, name] = units.findLast(([least]) => n >= least) ?? units[0];
  return `${digits.format(n / size)} ${name}`;
};

export const bytes = scaled(['B', 'KiB', 'MiB', 'GiB', 'TiB'].map((name, i) => [1024 ** i, name]));
export const duration = scaled([[1, 'ms'], [1000, 's'], [60_000, 'min'], [3_600_000, 'h'], [86_400_000, 'd']]);

/** @param {number} ms since 1970 */
export const ago = (ms) => `${duration(Math.max(Math.round((Date.now() - ms) / 1000), 1) * 1000)} ago`;

/** Producers choose timestamps, so one may lie beyond any date. @param {number | undefined} ms since 1970 */
export function time(ms) {
  if (ms === undefined || ms < 0) return 'unknown';
  return new Date(ms).toJSON()?.replace('T', ' ').replace(/\.\d+Z/, ' UTC') ?? String(ms);
}

/** @param {number} from @param {number} to exclusive */
export const offsets = (from, to) => (to - from === 1 ? number(from) : `${number(from)}–${number(to - 1)}`);

/** Shows control and direction characters, which could disguise a name. @param {string} text */
export const visible = (text) => text.replace(/[\p{Cc}\p{Bidi_Control}]/gu, (c) => (c === '\n' ? '\\n' : `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`));

/** The sum, or -1 if any value is unknown. @param {number[]} values */
export const total = (values) => (values.some((v) => v < 0) ? -1 : values.reduce((a, b) => a + b, 0));
