// A time series chart with axes and a tooltip.
import {html, useEffect, useRef, useState} from './html.js';
import {Card, color, Legend, Tooltip, useScheme, useWidth} from './components.js';
import {dateTime, tickLabel} from './format.js';
import uPlot from '../vendor/uplot.js';

const height = 170;

// Chart takes times in seconds, and series of the form {label, tone, values, bars}. The arrow keys move
// the tooltip. Dragging selects a period, and passes its ends in milliseconds to onZoom.
export function Chart({title, times, series, format, least = 1, onZoom}) {
  const [box, width] = useWidth(), plot = useRef(), target = useRef(), dark = useScheme(), [cursor, setCursor] = useState(null);
  const data = [times, ...series.map(s => s.values)];
  useEffect(() => {
    if (width === 0) return;
    const axis = {stroke: color('muted'), font: '11px ' + getComputedStyle(document.body).fontFamily, ticks: {show: false}, grid: {stroke: color('line'), width: 1}};
    // @ts-expect-error: tsc cannot infer the type of the minified constructor.
    plot.current = new uPlot({
      width, height, padding: [10, 30, 0, 0], legend: {show: false},
      cursor: {y: false, points: {size: 6}, drag: {setScale: false}},
      scales: {y: {range: (_, min, max) => [0, Math.max(max ?? 0, least) * 1.08]}},
      axes: [
        {...axis, size: 28, space: 75, grid: {show: false}, values: (_, ticks, i, space, step) => ticks.map(t => tickLabel(t * 1000, step))},
        {...axis, size: 56, space: 32, values: (_, ticks) => ticks.map(format)},
      ],
      series: [{}, ...series.map(s => ({
        stroke: color(s.tone), fill: color(s.tone) + (s.bars ? 'e6' : s.dots ? '00' : '22'), width: s.bars ? 0 : 1.5, spanGaps: true,
        points: {show: Boolean(s.dots), size: 4, fill: color(s.tone)}, paths: s.bars ? uPlot.paths.bars({size: [.75, 24]}) : undefined,
      }))],
      hooks: {
        setCursor: [u => setCursor(u.cursor.idx)],
        setSelect: [u => {
          const {left, width} = u.select;
          if (width > 5) onZoom(u.posToVal(left, 'x') * 1000, u.posToVal(left + width, 'x') * 1000);
          u.setSelect({left: 0, width: 0}, false);
        }],
      },
    }, data, target.current);
    return () => plot.current.destroy();
  }, [width, dark]);
  useEffect(() => plot.current?.setData(data), [times]);
  const moveTo = i => plot.current?.setCursor({left: i === null ? -10 : plot.current.valToPos(times[Math.max(0, Math.min(i, times.length - 1))], 'x'), top: 10});
  const pressed = event => {
    const step = {ArrowLeft: -1, ArrowRight: 1}[event.key];
    if (step) moveTo((cursor ?? times.length) + step);
  };
  const tip = times[cursor] !== undefined && {
    x: plot.current.valToPos(times[cursor], 'x') + 56, y: 0,
    lines: [dateTime(times[cursor] * 1000), ...series.map(s => {
      const value = (s.shown ?? s.values)[cursor];
      return `${s.label}: ${value === null ? 'none' : format(value)}`;
    })],
  };
  return html`<${Card} title=${title} tools=${series.length > 1 && html`<${Legend} items=${series.map(s => [s.tone, s.label])} />`}>
    <div ref=${box} class="chart" role="group" aria-label=${`${title} chart. Use the arrow keys to read its values.`} tabindex="0" onKeyDown=${pressed} onBlur=${() => moveTo(null)}>
      <div ref=${target}></div>
      <div aria-live="polite"><${Tooltip} tip=${tip} width=${width} /></div>
    </div>
  <//>`;
}
