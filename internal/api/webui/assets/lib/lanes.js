// Draws the response of /v1/cluster/timeline: one lane per worker, and one bar per attempt.
import {html, useRef, useState} from './html.js';
import {Empty, Legend, taskHref, toneOf, Tooltip, useWidth} from './components.js';
import {clock, count, duration, plural, tickLabel, words, workerState} from './format.js';
import {zoom} from './period.js';
import {href} from './router.js';

const axisHeight = 28, lanePadding = 9, markLabelWidth = 70, markLabelHeight = 12;
const tickSteps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400, 172800, 604800];

const barTone = outcome => outcome === 'lost' ? 'warning' : toneOf(outcome);

export const LaneLegend = () => html`<${Legend} items=${[['active', 'Running'], ['done', 'Done'], ['waiting', 'Suspended'], ['failed', 'Failed'], ['warning', 'Interrupted'], ['closed', 'Cancelled']]} />`;

export const markText = mark => mark.kind === 'died' ? `died; ${plural(mark.tasks ?? 0, 'task')} taken from it` : mark.kind + (mark.text ? ': ' + mark.text : '');

function ticksOf(from, to, width) {
  const step = tickSteps.find(s => s * 1000 / (to - from) * width >= 80) ?? Math.ceil((to - from) / width * 80 / 86400000) * 86400;
  const zone = new Date(from).getTimezoneOffset() * 60000, ticks = [];
  for (let t = Math.ceil((from - zone) / step / 1000) * step * 1000 + zone; t <= to; t += step * 1000) ticks.push([t, tickLabel(t, step)]);
  return ticks;
}

const keyOf = bar => `${bar.id}#${bar.attempt ?? bar.start}`;

// movesOf pairs each interrupted attempt with the next attempt of the same task. Interrupted elements have no attempt
// number, so their next attempt is the first one that ends later.
export function movesOf(bars) {
  const single = bars.filter(bar => !bar.count).sort((a, b) => a.end - b.end), byID = new Map(single.map(bar => [bar.id, []]));
  for (const bar of single) byID.get(bar.id).push(bar);
  const nextOf = bar => byID.get(bar.id).find(other => bar.elements ? other.end > bar.end : other.attempt === bar.attempt + 1);
  return single.filter(bar => barTone(bar.outcome) === 'warning').map(bar => [bar, nextOf(bar)]).filter(([, next]) => next);
}

// hasLabel reports whether a mark has room for its label. A death's label is on the left of its line, and the other labels
// are on the right, so that a restart does not hide a death.
function hasLabel(mark, marks, x) {
  const isDeath = other => other.kind === 'died', later = marks.filter(other => Date.parse(other.at) > Date.parse(mark.at));
  const gap = other => x(Date.parse(other.at)) - x(Date.parse(mark.at));
  if (isDeath(mark)) return !later.some(other => isDeath(other) && gap(other) < markLabelWidth);
  return marks.length <= 4 && !later.some(other => gap(other) < (isDeath(other) ? 1.5 : 1) * markLabelWidth);
}

function layOut(data, width) {
  const left = width < 600 ? 78 : 132, right = width - 14, from = Date.parse(data.from), to = Date.parse(data.to);
  const x = time => left + (right - left) * Math.max(0, Math.min(1, (time - from) / (to - from)));
  let top = axisHeight;
  const lanes = data.lanes.map(lane => {
    const row = lane.rows <= 4 ? 22 : lane.rows <= 8 ? 12 : 7, y = top;
    const labels = lane.marks.length > 0 ? markLabelHeight : 0, height = Math.max(labels + 2 * lanePadding + lane.rows * row, 48);
    top += height;
    const bars = lane.bars.map(bar => ({
      ...bar, worker: lane.worker, x: x(bar.start), y: y + (height + labels - lane.rows * row) / 2 + bar.row * row + 1, height: row - 2, width: Math.max(2, x(bar.end) - x(bar.start) - 1),
    }));
    return {...lane, y, height, bars};
  });
  return {lanes, left, right, x, height: top, ticks: ticksOf(from, to, right - left), time: at => from + (to - from) * (at - left) / (right - left)};
}

const fit = (text, width) => text.length * 6.4 <= width ? text : width < 30 ? '' : text.slice(0, Math.floor(width / 6.4) - 1) + '…';

// barLabel prefers the whole name, then a long enough part of the name, and then the ID.
function barLabel({id, elements, name = elements ?? id, width}) {
  const text = fit(name, width - 8);
  return text === name || text.length > 10 ? text : fit(id, width - 8) === id && id;
}

function barLines(bar) {
  const time = bar.start === bar.end ? `ended ${clock(bar.end)}` : `${clock(bar.start)}, ${duration((bar.end - bar.start) / 1000)}`;
  const isElement = bar.id.includes('.'), attempt = bar.attempt ? `attempt ${bar.attempt} ` : '';
  return bar.count
    ? [`${count(bar.count)} short attempts`, `including ${bar.id} (${words(bar.outcome)})`, time, 'Click to zoom in.']
    : [`${bar.name ?? (isElement ? 'element' : 'task')} (${bar.elements ?? bar.id})`, `${attempt}on ${bar.worker}: ${bar.how ?? words(bar.outcome)}`, time];
}

/** @param {{data: wire.DashboardTimeline, width: number}} props */
function Drawing({data, width}) {
  const {lanes, left, right, x, height, ticks, time} = layOut(data, width), [tip, setTip] = useState(), [drag, setDrag] = useState();
  const bars = lanes.flatMap(lane => lane.bars), offset = event => event.clientX - event.currentTarget.getBoundingClientRect().left;
  const hover = (lines, y) => event => setTip({lines, x: event.clientX - event.currentTarget.ownerSVGElement.getBoundingClientRect().left, y});
  const open = bar => bar.count ? zoom(bar.start, bar.end) : location.assign(taskHref(bar.id));
  // The start of a drag is not state, because the button can be released before the next render.
  const dragStart = useRef(NaN), isDrag = event => Math.abs(offset(event) - dragStart.current) > 8;
  const stopDrag = () => {
    dragStart.current = NaN;
    setDrag();
  };
  const grabbed = event => {
    dragStart.current = offset(event);
    setDrag({from: offset(event), to: offset(event)});
  };
  // A drag within one bar also ends with a click, which must not open the bar.
  const clicked = event => {
    if (isDrag(event)) event.stopPropagation();
    stopDrag();
  };
  const released = event => {
    const ends = [dragStart.current, offset(event)];
    if (isDrag(event)) zoom(time(Math.min(...ends)), time(Math.max(...ends)));
    setDrag();
  };
  // The arrow keys step through the bars, lane by lane.
  const pressed = event => {
    const at = bars.findIndex(bar => keyOf(bar) === tip?.key), step = {ArrowLeft: -1, ArrowRight: 1}[event.key];
    const lane = lanes.filter(lane => lane.bars.length > 0), laneStep = {ArrowUp: -1, ArrowDown: 1}[event.key];
    const next = step ? bars.at((at + step) % bars.length) : laneStep && lane.at((lane.findIndex(l => l.worker === bars[at]?.worker) + laneStep) % lane.length)?.bars.at(-1);
    if (event.key === 'Enter' && at >= 0 && event.target === event.currentTarget) open(bars[at]);
    if (!next) return;
    event.preventDefault();
    setTip({key: keyOf(next), lines: barLines(next), x: next.x, y: next.y + next.height - 8});
  };
  return html`<div role="group" aria-label="Attempts per worker. Use the arrow keys to select an attempt, and Enter to open it." tabindex="0" onKeyDown=${pressed} onBlur=${() => setTip()}>
    <svg width=${width} height=${height} onMouseDown=${grabbed} onMouseMove=${event => drag && setDrag({...drag, to: offset(event)})}
      onMouseUp=${released} onClickCapture=${clicked} onMouseLeave=${stopDrag} onMouseOut=${() => setTip()}>
      <defs><marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="5" markerHeight="5" orient="auto"><path d="M0 0L8 4 0 8z" /></marker></defs>
      ${ticks.map(([t, label]) => html`<g><line class="grid" x1=${x(t)} x2=${x(t)} y1=${axisHeight} y2=${height} />${x(t) < width - 26 && html`<text class="tick" x=${x(t)} y="18">${label}</text>`}</g>`)}
      ${lanes.map(lane => html`<g key=${lane.worker}>
        <line class="grid" x1="0" x2=${width} y1=${lane.y} y2=${lane.y} />
        <a href=${href('workers/' + encodeURIComponent(lane.worker))} aria-label=${'Worker ' + lane.worker}><text class="lane-name" x="14" y=${lane.y + lane.height / 2 - 2}>${fit(lane.worker, (left - 18) * .9)}</text></a>
        <text class="lane-state ${lane.state === 'alive' ? '' : toneOf(workerState(lane))}" x="14" y=${lane.y + lane.height / 2 + 13}>${workerState(lane)}</text>
        ${lane.bars.map(bar => html`<g class="attempt ${barTone(bar.outcome)} ${tip?.key === keyOf(bar) ? 'selected' : ''}" onMouseMove=${hover(barLines(bar), bar.y + bar.height - 8)} onClick=${() => open(bar)}>
          <rect x=${bar.x} y=${bar.y} width=${bar.width} height=${bar.height} rx=${bar.width > 6 ? 3 : 0} />
          ${bar.height >= 16 && bar.width > 24 && !bar.count && html`<text x=${bar.x + 6} y=${bar.y + 14}>${barLabel(bar)}</text>`}
        </g>`)}
        ${[...lane.marks].sort((a, b) => +(a.kind === 'died') - +(b.kind === 'died')).map(mark => {
          const at = x(Date.parse(mark.at)), before = mark.kind === 'died' || at > right - 20 - mark.kind.length * 6;
          return html`<g class="mark ${toneOf(mark.kind)}" onMouseMove=${hover([lane.worker + ' ' + markText(mark), clock(mark.at)], lane.y + lane.height - 16)}>
            <line x1=${at} x2=${at} y1=${lane.y + 3} y2=${lane.y + lane.height - 3} />
            ${hasLabel(mark, lane.marks, x) && html`<text x=${at + (before ? -6 : 6)} y=${lane.y + markLabelHeight + 3} text-anchor=${before ? 'end' : 'start'}>${mark.kind}</text>`}
          </g>`;
        })}
      </g>`)}
      ${movesOf(bars).slice(-100).map(([a, b]) => {
        const [x1, y1, x2, y2] = [a.x + a.width, a.y + a.height / 2, b.x, b.y + b.height / 2];
        return html`<path class="move" d=${`M${x1} ${y1}C${x1 + 30} ${y1} ${x2 - 40} ${y2} ${x2} ${y2}`} marker-end="url(#arrow)" />`;
      })}
      ${drag && html`<rect class="selection" x=${Math.min(drag.from, drag.to)} width=${Math.abs(drag.to - drag.from)} y=${axisHeight} height=${height} />`}
    </svg>
    <div aria-live="polite"><${Tooltip} tip=${tip} width=${width} /></div>
  </div>`;
}

/** @param {{data: wire.DashboardTimeline}} props */
export function Lanes({data}) {
  const [box, width] = useWidth();
  return html`<div ref=${box} class="lanes">
    ${data.lanes.length === 0 ? html`<${Empty}>No workers in this period.<//>` : width > 0 && html`<${Drawing} data=${data} width=${width} />`}
  </div>`;
}
