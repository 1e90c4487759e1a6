// The time ranges of charts and lists. A chart's parameter "from" is a duration before now, or a time if "to" is set.
import {html, useLayoutEffect, useRef} from './html.js';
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

const recentPeriods = [['', 'Any time'], ['15m', 'Last 15 minutes'], ['1h', 'Last hour'], ['24h', 'Last 24 hours'], ['7d', 'Last 7 days']];

// PeriodFilter sets the parameters "since" and "until" of a list of tasks, to a recent period or to two times.
export function PeriodFilter() {
  const {since = '', until = ''} = route().params;
  const isRecent = !until && recentPeriods.some(([period]) => period === since);
  const options = isRecent ? recentPeriods : [...recentPeriods, ['other', 'Other period']];
  return html`<>
    <select aria-label="Period" title="Finished tasks match by their end, and other tasks by their submission."
      value=${isRecent ? since : 'other'} onChange=${event => setFilter({since: event.target.value, until: ''})}>
      ${options.map(([period, text]) => html`<option value=${period}>${text}</option>`)}
    </select>
    <${TimeFilter} name="since" label="Since" /><${TimeFilter} name="until" label="Until" />
    ${!isRecent && Object.entries({since, until}).filter(([, text]) => text && !localTime(text)).map(([name, text]) => html`<span class="chip">${name} ${text}</span>`)}
  <//>`;
}

// TimeFilter edits a parameter in local time. The URL holds the time in UTC, so that it can be shared.
function TimeFilter({name, label}) {
  const value = localTime(route().params[name] ?? ''), input = useRef();
  useLayoutEffect(() => {
    if (+new Date(input.current.value) !== +new Date(value)) input.current.value = value;
  }, [value]);
  const changed = () => {
    const {value: text, validity} = input.current;
    if (validity.valid) setFilter({[name]: text && new Date(text).toISOString()}, true);
  };
  return html`<label class="time-filter">${label} <input ref=${input} type="datetime-local" name=${name} step="1" min="1970-01-01T00:00" max="9999-12-31T00:00" onChange=${changed} /></label>`;
}

// localTime converts an RFC 3339 time to the value of an input field. It returns '' for other text, such as a duration.
function localTime(text) {
  const time = new Date(/T.*(Z|[+-]\d\d:\d\d)$/.test(text) ? text : NaN);
  return Number.isNaN(+time) ? '' : new Date(+time - time.getTimezoneOffset() * 60000).toISOString().slice(0, 19);
}
