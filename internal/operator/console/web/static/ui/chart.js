import { h } from '../lib/preact.js';
import { useEffect, useRef } from '../lib/hooks.js';
import uPlot from '../lib/uplot.js';

const height = 120;
const leastSeconds = 60;

/** @param {number} seconds since 1970 */
const clock = (seconds) => new Date(seconds * 1000).toISOString().slice(11, 19);

/** The times that a chart spans. uPlot's own maximum lies days ahead of a single sample. @param {uPlot} plot @returns {[number, number]} */
function timeRange({ data: [times] }) {
  const last = times[times.length - 1] ?? 0;
  return [Math.min(times[0] ?? 0, last - leastSeconds), last];
}

/**
 * A time series in UTC; null is a gap. The colours are the element's, so they follow the theme.
 * @param {{ label: string, times: number[], values: (number | null)[], format: (n: number) => string }} props
 */
export function Chart({ label, times, values, format }) {
  const box = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  useEffect(() => {
    const element = box.current;
    if (!element) return undefined;
    const style = getComputedStyle(element);
    const axis = { stroke: () => style.color, font: `11px ${style.fontFamily}`, ticks: { show: false }, grid: { stroke: () => style.borderTopColor, width: 1 } };
    const chart = new uPlot({
      width: element.clientWidth, height, padding: [8, 26, 0, 0], cursor: { y: false, drag: { x: false } },
      scales: { x: { range: timeRange }, y: { range: (_, __, max) => [0, Math.max(max * 1.15, 2)] } },
      axes: [{ ...axis, size: 24, space: 80, grid: { show: false }, values: (_, ticks) => ticks.map(clock) }, { ...axis, size: 72, values: (_, ticks) => ticks.map(format) }],
      series: [
        { label: 'UTC', value: (_, v) => (v === null ? '' : clock(v)) },
        { label: 'Value', stroke: () => style.accentColor, fill: '#2aa5c722', width: 2, points: { size: 4 }, value: (_, v) => (v === null ? 'unknown' : format(v)) },
      ],
    }, [[], []], element);
    const resize = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    resize.observe(element);
    plot.current = chart;
    return () => {
      resize.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData([times, values]));
  return h('div', { class: 'chart', ref: box, role: 'img', 'aria-label': `${label} over time` });
}
