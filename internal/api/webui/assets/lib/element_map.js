// Draws the response of /v1/tasks/ID/elements/map on a canvas.
import {html, useLayoutEffect, useRef, useState} from './html.js';
import {color, toneOf, Tooltip, useScheme, useWidth} from './components.js';
import {count, words} from './format.js';

// A cell with several states gets the first of these tones, so that no failure is hidden.
const precedence = ['failed', 'active', 'waiting', 'closed', 'done'];
const area = 210 * 1000; // The number of square pixels that a large map fills.

export const numberAt = (shape, position) => (shape.first ?? 0) + position * (shape.step || 1);

// ElementMap calls onOpen with the first position and the size of a cell that the user opens.
/** @param {{map: wire.DashboardElementMap, onOpen: function}} props */
export function ElementMap({map, onOpen}) {
  const [box, width] = useWidth(), canvas = useRef(), dark = useScheme(), [selected, setSelected] = useState(null);
  const cells = Math.ceil(map.count / map.per_cell), size = Math.max(4, Math.min(22, Math.floor(Math.sqrt(Math.min(area, width * 320) / cells))));
  const columns = Math.max(1, Math.floor(width / size)), height = Math.ceil(cells / columns) * size;
  const statesAt = cell => Object.entries(map.states).filter(([, counts]) => counts[cell] > 0).map(([state, counts]) => [state, counts[cell]]);
  const corner = cell => [cell % columns * size, Math.floor(cell / columns) * size];
  useLayoutEffect(() => {
    if (width === 0) return;
    const scale = devicePixelRatio, context = Object.assign(canvas.current, {width: width * scale, height: height * scale}).getContext('2d');
    const colors = Object.fromEntries(precedence.map(tone => [tone, color('cell-' + tone)])), unused = color('subtle'), gap = size > 12 ? 2 : 1;
    context.scale(scale, scale);
    for (let cell = 0; cell < cells; cell++) {
      const tones = statesAt(cell).map(([state]) => toneOf(state));
      context.fillStyle = colors[precedence.find(tone => tones.includes(tone))] ?? unused;
      context.fillRect(...corner(cell), size - gap, size - gap);
    }
  }, [map, width, dark]);
  const span = cell => [map.from + cell * map.per_cell, Math.min(map.per_cell, map.count - cell * map.per_cell)];
  const cellOf = ({offsetX, offsetY}) => {
    const column = Math.floor(offsetX / size), cell = Math.floor(offsetY / size) * columns + column;
    return column < columns && cell >= 0 && cell < cells ? cell : null;
  };
  const open = cell => cell !== null && statesAt(cell).length > 0 && onOpen(...span(cell));
  const pressed = event => {
    const step = {ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns}[event.key];
    if (event.key === 'Enter') open(selected);
    if (!step) return;
    event.preventDefault();
    setSelected(selected === null ? 0 : Math.max(0, Math.min(cells - 1, selected + step)));
  };
  let tip;
  if (selected !== null && selected < cells) {
    const [first, n] = span(selected), [x, y] = corner(selected), states = statesAt(selected);
    tip = {x, y, lines: [
      n > 1 ? `Elements ${numberAt(map.shape, first)}–${numberAt(map.shape, first + n - 1)}` : `Element ${numberAt(map.shape, first)}`,
      ...states.length === 0 ? ['not part of this run'] : states.map(([state, k]) => n > 1 ? `${count(k)} ${words(state)}` : words(state)),
    ]};
  }
  return html`<div ref=${box} class="element-map" role="group" aria-label="Map of the elements. Use the arrow keys to select a cell, and Enter to open it." tabindex="0" onKeyDown=${pressed} onBlur=${() => setSelected(null)}>
    <canvas ref=${canvas} style=${{height: (width && height) + 'px'}} onMouseMove=${event => setSelected(cellOf(event))} onMouseLeave=${() => setSelected(null)} onClick=${event => open(cellOf(event))}></canvas>
    ${tip && html`<span class="cursor" style=${{left: tip.x - 1 + 'px', top: tip.y - 1 + 'px', width: size + 1 + 'px', height: size + 1 + 'px'}}></span>`}
    <div aria-live="polite"><${Tooltip} tip=${tip} width=${width} /></div>
  </div>`;
}
