// The body of a workflow's page: failed steps, the live graph, the table of steps, and their timeline.
import {html, useLayoutEffect, useMemo, useRef} from '../lib/html.js';
import {owns} from '../lib/api.js';
import {Bar, Card, elementParts, Filter, Legend, Notice, Pager, Pending, State, Table, Tabs, taskHref, toneOf, WorkerLink} from '../lib/components.js';
import {count, dateTime, duration, plural, short, sum, excerpt, words} from '../lib/format.js';
import {Icon} from '../lib/icons.js';
import {useGet} from '../lib/poll.js';
import {withParams} from '../lib/router.js';
import {confirmStepRelease} from '../lib/task_actions.js';
import {Related, Settings} from '../lib/task_parts.js';
import {Graph, layout} from '../vendor/dagre.js';

const nodeWidth = 168, nodeHeight = 56, stepsPerPage = 50;
const groups = [['failed', 'failed'], ['active', 'running'], ['waiting', 'waiting'], ['closed', 'cancelled or skipped'], ['retried', 'retried'], ['done', 'done']];

/** @param {wire.DashboardStepRow} step */
const isHeld = step => step.state === 'held';

function place(nodes, edges) {
  const graph = new Graph().setGraph({rankdir: 'LR', nodesep: 16, ranksep: 44, marginx: 20, marginy: 20});
  nodes.forEach((_, i) => graph.setNode(String(i), {width: nodeWidth, height: nodeHeight}));
  for (const edge of edges) graph.setEdge(String(edge.from), String(edge.to), {});
  layout(graph);
  return graph;
}

// edgePath draws a curve from the right side of one node to the left side of another.
function edgePath(graph, {from, to}) {
  const a = graph.node(String(from)), b = graph.node(String(to));
  const points = [{x: a.x + nodeWidth / 2, y: a.y}, ...graph.edge(String(from), String(to)).points.slice(2, -2), {x: b.x - nodeWidth / 2 - 1, y: b.y}];
  return points.map((p, i) => {
    const before = points[i - 1], middle = before && (before.x + p.x) / 2;
    return before ? `C${middle} ${before.y} ${middle} ${p.y} ${p.x} ${p.y}` : `M${p.x} ${p.y}`;
  }).join('');
}

/** @param {{node: wire.DashboardGraphNode, index: number, at: any}} props */
function Node({node, index, at}) {
  const {step} = node, tone = step ? toneOf(step.state) : groups.find(([group]) => node.groups[group])[0];
  const parts = step ? step.elements && elementParts(step.elements) : groups.map(([group]) => [group, node.groups[group] ?? 0]).reverse();
  const about = step
    ? [words(step.display_state), step.reused ? 'reused' : step.seconds && duration(step.seconds)].filter(Boolean).join(' · ')
    : plural(sum(Object.values(node.groups)), 'step') + (node.groups.failed ? ` · ${count(node.groups.failed)} failed` : '');
  return html`<a class="node ${tone}" href=${step ? taskHref(step.id) : withParams({node: index, offset: '', group: ''})} title=${node.name}
    style=${{left: at.x - nodeWidth / 2 + 'px', top: at.y - nodeHeight / 2 + 'px', width: nodeWidth + 'px', height: nodeHeight + 'px'}}>
    <${Icon} name=${tone} /><strong>${node.name}</strong><small>${about}</small>${parts && html`<${Bar} parts=${parts} />`}
  </a>`;
}

/** @param {wire.DashboardWorkflowGraph} props */
function Drawing({nodes, edges}) {
  const graph = useMemo(() => place(nodes, edges), [nodes.length, JSON.stringify(edges)]), {width, height} = graph.graph(), box = useRef();
  useLayoutEffect(() => { // Scroll to the first node that needs attention.
    const node = box.current.querySelector('.node.failed') ?? box.current.querySelector('.node.active');
    if (node) box.current.scrollTo(node.offsetLeft + nodeWidth / 2 - box.current.clientWidth / 2, node.offsetTop - box.current.clientHeight / 2);
  }, [graph]);
  return html`<div ref=${box} class="graph"><div style=${{width: width + 'px', height: height + 'px'}}>
    <svg width=${width} height=${height} aria-hidden="true">
      <defs><marker id="edge-end" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="6" markerHeight="6" orient="auto"><path d="M0 0L8 4 0 8z" /></marker></defs>
      ${edges.map(edge => html`<path class=${edge.if && edge.if !== 'done' ? 'edge conditional' : 'edge'} d=${edgePath(graph, edge)} marker-end="url(#edge-end)" />`)}
    </svg>
    ${nodes.map((node, i) => html`<${Node} key=${i} node=${node} index=${i} at=${graph.node(String(i))} />`)}
  </div></div>`;
}

/** @param {{steps: wire.DashboardStepRow[]}} props */
function RunTimeline({steps}) {
  const bars = steps.filter(step => step.started && !step.reused).map(step => ({...step, start: Date.parse(step.started) / 1000}));
  if (bars.length === 0) return null;
  bars.sort((a, b) => a.start - b.start);
  const from = bars[0].start, span = Math.max(...bars.map(bar => bar.start - from + bar.seconds));
  const share = seconds => 100 * seconds / span + '%';
  return html`<${Card} id="run-timeline" title="Timeline" padded tools=${html`<span class="muted">from ${dateTime(bars[0].started)}</span>`}>
    <div class="run-timeline">
      ${bars.map(bar => {
        const text = `${words(bar.state)}, started ${dateTime(bar.started)}, ran for ${duration(bar.seconds)}`;
        return html`<>
          <a href=${taskHref(bar.id)}>${bar.name}</a>
          <div class="track" role="img" title=${text} aria-label=${text}>
            <span class=${toneOf(bar.state)} style=${{marginLeft: share(bar.start - from), width: share(bar.seconds)}}></span>
          </div>
        <//>`;
      })}
      <small class="muted"><span>0</span><span>${duration(span / 2)}</span><span>${duration(span)}</span></small>
    </div>
  <//>`;
}

/** @param {{task: wire.OpsDetails, params: any}} props */
export function Workflow({task, params}) {
  const {q, group, node, offset} = params, poll = useGet(`tasks/${task.id}/graph`, {q, group, node, offset}, task.ended ? 0 : 1000), {data} = poll;
  if (!data) return html`<${Pending} poll=${poll} />`;
  const total = sum(Object.values(data.groups)), present = groups.filter(([name]) => data.groups[name]);
  return html`<>
    ${data.failed.map(step => html`<${Notice} tone="failed" title=${`Step ${step.name} failed`}>
      <span class="mono">${excerpt(step.error ?? '')}</span> · <a href=${taskHref(step.id)}>Show step</a>
    <//>`)}
    ${data.failed.length === 0 && task.last?.error && html`<${Notice} tone="closed">${task.last.error}<//>`}
    <${Card} id="graph" title=${plural(total, 'step')} tools=${html`<${Legend} items=${present.map(([name, text]) => [name, `${count(data.groups[name])} ${text}`])} />`}>
      ${total > 0 ? html`<${Drawing} nodes=${data.nodes} edges=${data.edges} />` : html`<p class="empty">The master has not created the steps.</p>`}
    <//>
    <${Card} id="steps">
      <div class="card-header">
        <${Tabs} label="Steps" name="group" value=${group} options=${[['', 'All', total], ...present.map(([name, text]) => [name, text[0].toUpperCase() + text.slice(1), data.groups[name]])]} />
        <div class="actions">
          ${node && html`<a class="button" href=${withParams({node: '', offset: ''})}>Clear the filter “${data.nodes[node]?.name}”</a>`}
          <${Filter} name="q" label="Step name" />
        </div>
      </div>
      <${Table} label="Steps" rows=${data.steps} rowKey=${step => step.id} stale=${poll.stale} empty="No steps match." columns=${[
        ['ID', step => short(step.id), 'number muted'],
        ['Step', step => html`<a class="row-link" href=${taskHref(step.id)}>${step.name}</a>`, 'grow'],
        ['State', step => html`<><${State} state=${step.display_state} />${step.reused && html` <span class="muted">reused</span>`}<//>`],
        data.steps.some(step => step.error) && ['Error', step => html`<span class=${step.group === 'failed' ? 'error' : 'muted'}>${excerpt(step.error ?? '')}</span>`, 'grow optional'],
        ['Duration', step => step.seconds && duration(step.seconds), 'number'],
        ['Worker', step => html`<${WorkerLink} instance=${step.worker} />`, 'optional clip'],
        owns(task.owner) && data.steps.some(isHeld) && ['Approval', step => isHeld(step) && html`<button onClick=${() => confirmStepRelease(step)}>Release step</button>`],
      ]} />
      <${Pager} shown=${data.steps.length} total=${data.total} size=${stepsPerPage} />
    <//>
    <${RunTimeline} steps=${data.steps} />
    <${Settings} task=${task} />
    <${Related} task=${task} />
  <//>`;
}
