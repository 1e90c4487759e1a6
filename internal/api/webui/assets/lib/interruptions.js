// The interrupted attempts of an array's elements.
import {html} from './html.js';
import {Card, Empty, Table, taskHref, WorkerLink} from './components.js';
import {dateTime, plural} from './format.js';

const maxRows = 20;

/** @param {string[]} instances */
const links = (instances = []) => instances.map((instance, i) => html`<>${i > 0 && ', '}<${WorkerLink} instance=${instance} /><//>`);

/** @param {wire.OpsInterruption} i */
function repeats(i) {
  const running = i.running_on && html`<>${i.repeated_on && '; '}running on ${links(i.running_on)}<//>`;
  return html`<>${links(i.repeated_on)}${running}<//>`;
}

/**
 * Interruptions lists the newest interruptions. Without the column of repeats, it suits the page of one element.
 * @param {{list?: wire.OpsInterruption[], omitted?: number, hasRepeats?: boolean}} props
 */
export function Interruptions({list = [], omitted = 0, hasRepeats}) {
  const earlier = omitted + Math.max(0, list.length - maxRows);
  /** @type {[string, (i: wire.OpsInterruption) => any, string?][]} */
  const columns = [
    ['Elements', i => html`<a href=${taskHref(i.elements.split('-')[0])}>${i.elements}</a>`],
    ['Worker', i => html`<${WorkerLink} instance=${i.worker} />`, 'clip'],
    ['Cause', i => i.how, 'grow'],
    ['Time', i => dateTime(i.ended), 'muted optional'],
  ];
  if (hasRepeats) columns.push(['Repeated on', repeats, 'clip']);
  return list.length > 0 && html`<${Card} id="interruptions" title="Interrupted attempts">
    <${Table} label="Interrupted attempts" rows=${list.slice(-maxRows)} columns=${columns} />
    ${earlier > 0 && html`<${Empty}>Not listed: ${plural(earlier, 'earlier interruption')}.<//>`}
  <//>`;
}
