// The list of tasks, arrays or workflows, with filters and bulk actions.
import {html, useLayoutEffect, useRef, useState} from '../lib/html.js';
import {get, owns, session, viewedOwners} from '../lib/api.js';
import {Card, Choice, Coverage, Filter, Header, Pager, Pending, Tabs} from '../lib/components.js';
import {notify} from '../lib/dialogs.js';
import {capitalize, count, plural, sum, words} from '../lib/format.js';
import {PeriodFilter} from '../lib/period.js';
import {useGet} from '../lib/poll.js';
import {confirmRetryAll, continuing, startingOver} from '../lib/retry_dialog.js';
import {withParams} from '../lib/router.js';
import {confirmAction} from '../lib/task_actions.js';
import {TaskTable} from '../lib/task_table.js';

const filterNames = ['q', 'state', 'handler', 'owner', 'queue', 'worker', 'label', 'since', 'until', 'from', 'to', 'ended', 'schedule', 'failed_on', 'failed_like', 'dependents_of', 'dependencies_of', 'retry_root'];
const groups = [['waiting', 'Waiting'], ['active', 'Running'], ['failed', 'Failed'], ['done', 'Done'], ['closed', 'Cancelled or skipped'], ['retried', 'Retried']];
const states = ['held', 'scheduled', 'suspended', 'blocked', 'timed_out', 'cancelled', 'skipped', 'expired', 'lost', 'dead'];
const maxSelection = 10000;

// useSelection holds the selected IDs, and clears them when the filter changes.
function useSelection(filter) {
  const [selection, setSelection] = useState(new Set()), key = JSON.stringify(filter), currentKey = useRef(key);
  // A deferred effect would also clear what the user has selected since the filter changed.
  useLayoutEffect(() => {
    currentKey.current = key;
    setSelection(new Set());
  }, [key]);
  const selectAll = () => get('tasks/search', {...filter, ids: true, limit: maxSelection}).then(result => {
    if (currentKey.current === key) setSelection(new Set(result.ids));
  }, error => notify(error.message, 'failed'));
  return {selection, setSelection, selectAll};
}

function BulkActions({selection, onSelect, selectAll, total}) {
  const button = (action, text, key) => html`<button data-key=${key} onClick=${() => confirmAction(action, [...selection], plural(selection.size, 'task'), () => onSelect(new Set()))}>${text}</button>`;
  const retry = options => () => confirmRetryAll([...selection], plural(selection.size, 'task'), options, () => onSelect(new Set()));
  const selectText = total === undefined ? `Select up to ${count(maxSelection)}` : total > maxSelection ? `Select the newest ${count(maxSelection)}` : `Select all ${count(total)}`;
  return html`<div class="bulk">
    <span><strong>${count(selection.size)} selected</strong>
      ${selection.size < Math.min(total ?? Infinity, maxSelection) && html`<button class="plain" onClick=${selectAll}>${selectText}</button>`}
      <button class="plain" onClick=${() => onSelect(new Set())}>Clear</button>
    </span>
    <span class="actions"><button data-key="r" onClick=${retry(continuing)}>Retry</button><button onClick=${retry(startingOver)}>Rerun all</button>${button('hold', 'Hold')}${button('release', 'Release')}${button('cancel', 'Cancel', 'c')}${button('remove', 'Delete')}</span>
  </div>`;
}

export function Tasks({kind, params}) {
  /** @type {Record<string, string>} */
  const filter = {kind, ...Object.fromEntries(filterNames.map(name => [name, params[name]]))};
  filter.q ??= params.name;
  const poll = useGet('tasks/search', {...filter, cursor: params.cursor}), {data} = poll;
  const noun = (kind ?? 'task') + 's', isFiltered = filterNames.some(name => filter[name]);
  const {selection, setSelection, selectAll} = useSelection(filter);
  // A group of failures is selected once when it opens, so that it is ready for a retry.
  const selectedGroup = useRef(), hasLoaded = data && !data.loading && !poll.stale;
  useLayoutEffect(() => {
    if (!hasLoaded || selectedGroup.current === filter.failed_like) return;
    selectedGroup.current = filter.failed_like;
    if (filter.failed_like && data.tasks.every(task => owns(task.owner))) selectAll();
  });
  const tally = n => data?.groups && (n ?? 0);
  return html`<>
    <${Header} title=${capitalize(noun)}>
      ${isFiltered && html`<a href=${'#/' + noun}>Clear filters</a>`}
      ${!params.owner && viewedOwners().length === 0 && html`<a class="button" href=${withParams({owner: session.user.owner, cursor: ''})}>Mine</a>`}
    <//>
    <div class="filters">
      <${Filter} name="q" label="Name, command or error" wide />
      ${kind !== 'workflow' && html`<${Filter} name="handler" label="Handler" />`}
      <${Filter} name="owner" label="Owner" /><${Filter} name="queue" label="Queue" /><${Filter} name="worker" label="Worker" /><${Filter} name="label" label="Label" />
      <${Choice} name="state" label="State" options=${[['', 'Any state'], ...groups, ...states.map(state => [state, state === 'scheduled' ? 'Scheduled or suspended' : capitalize(words(state))]), ['failed,retried', 'Failed or retried']]} />
      <${PeriodFilter} />
      ${params.ended && html`<span class="chip">finished tasks</span>`}
      ${params.failed_like && html`<a class="chip" href=${withParams({failed_like: '', cursor: ''})} title="Remove this filter">failed like ${params.failed_like} ×</a>`}
      ${['from', 'to', 'schedule', 'failed_on', 'dependents_of', 'dependencies_of', 'retry_root'].filter(name => params[name]).map(name => html`<span class="chip">${words(name)} ${params[name]}</span>`)}
    </div>
    <${Coverage} data=${data} />
    <${Card}>
      <div class="card-header">
        <${Tabs} label="States" name="state" value=${params.state} options=${[['', 'All', tally(sum(Object.values(data?.groups ?? {})))], ...groups.map(([group, text]) => [group, text, tally(data?.groups?.[group])])]} />
      </div>
      ${!data ? html`<${Pending} poll=${poll} />` : html`<>
        <${TaskTable} label=${capitalize(noun)} tasks=${data.tasks} stale=${poll.stale} selection=${owns(session.user.owner) && selection} onSelect=${setSelection}
          empty=${data.loading || data.next ? `No ${noun} so far.` : isFiltered ? `No ${noun} match the filters.` : html`<>No ${noun} yet. Submit one with <code>${{workflow: 'mw submit --file FILE', array: 'mw each'}[kind] ?? 'mw submit'}</code>.<//>`} />
        <${Pager} shown=${data.tasks.length} total=${data.partial ? undefined : data.total} next=${data.next} />
      <//>`}
    <//>
    ${selection.size > 0 && html`<${BulkActions} selection=${selection} onSelect=${setSelection} selectAll=${selectAll} total=${data?.partial ? undefined : data?.total ?? 0} />`}
  <//>`;
}
