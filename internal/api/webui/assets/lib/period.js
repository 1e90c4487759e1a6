// The time range of a chart. The parameter "from" is a duration before now, or a time if "to" is set.
import {html} from './html.js';
import {Tabs} from './components.js';
import {dateTime} from './format.js';
import {route, setFilter} from './router.js';

export const zoom = (from, to) => setFilter({from: new Date(from).toISOString(), to: new Date(Math.max(to, from + 1000)).toISOString()});

// PeriodTabs selects a range. The option '' stands for a period that the view has fitted to the recent work.
/** @param {{from: string, options: string[], fitted?: {from: string, to?: string}}} props */
export function PeriodTabs({from: selected, options, fitted}) {
  const {from, to} = fitted ?? {from: selected, to: route().params.to}, isFixed = !Number.isNaN(Date.parse(to)) && !Number.isNaN(Date.parse(from));
  return html`<>
    ${isFixed && html`<span class="chip">${dateTime(from)} – ${dateTime(to)}</span>`}
    <${Tabs} label="Time range" name="from" value=${selected} clear=${{to: ''}} options=${options.map(option => [option, option || 'Recent'])} />
  <//>`;
}
