// The page for one task: its state, pending reasons, attempt timeline and live output.
import {button, el, empty, plain} from './dom.js';
import {cancelTask, change, get, retryTask} from './api.js';
import {bytes, command, count, hasEnded, short, since, state, taskLink, took} from './format.js';

// maxOutputChars is the number of output characters that the page keeps.
const maxOutputChars = 300000;

export function frame(params, place, signal) {
  const out = el('pre', {class: 'output', tabindex: 0, 'aria-label': 'Output'});
  const about = el('span', {class: 'about'});
  follow(params.id, out, about, signal);
  return [place, el('section', null, el('h2', null, 'Output ', about), out)];
}

// follow streams the task's output into the page.
async function follow(id, out, about, signal) {
  try {
    const response = await fetch('/page/output?id=' + encodeURIComponent(id), {signal});
    if (!response.ok) return;
    about.textContent = 'live';
    let rest = '', length = 0;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (;;) {
      const {value, done} = await reader.read();
      if (done) break;
      const parts = (rest + value).split('\n');
      rest = parts.pop();
      const atEnd = out.scrollHeight - out.scrollTop - out.clientHeight < 40;
      for (const line of parts.map(JSON.parse)) {
        if (line.end) about.textContent = '';
        if (line.attempt > 1) out.append(el('span', {class: 'note'}, `attempt ${line.attempt} on ${line.worker}\n`));
        if (line.note) out.append(el('span', {class: 'note'}, line.note + '\n'));
        if (line.text) out.append(line.stream === 'stderr' ? el('span', {class: 'stderr'}, line.text) : plain(line.text));
        length += line.text?.length ?? 0;
      }
      while (length > maxOutputChars && out.childNodes.length > 1) {
        length -= out.firstChild.textContent.length;
        out.firstChild.remove();
      }
      if (atEnd) out.scrollTop = out.scrollHeight;
    }
  } catch (e) {
    if (e.name !== 'AbortError') about.textContent = 'interrupted: reload the page';
  }
}

export const load = (params, signal) => get('task', {id: params.id}, signal);

// A finished task rarely changes, and loading it can search thousands of later tasks for a retry.
export const isSettled = hasEnded;

export function draw(t) {
  const facts = [['state', state(t)], ['exit', t.exit], ['queue', t.queue], ['worker', t.worker], ['submitted', [since(t.submitted), ' ago']],
    ['ended', hasEnded(t) && [since(t.ended), ' ago']], ['progress', t.progress], ...t.details, ['hook', t.hook && taskLink(t.hook)]];
  return [
    el('div', {class: 'title'}, el('h1', null, 'Task ', short(t.id)),
      !hasEnded(t) && button('Cancel', 'cancel', () => cancelTask(t.id, short(t.id))),
      t.state === 'held' && button('Release', 'release', () => change({do: 'release', name: t.id})),
      t.canRetry && button('Retry', 'retry', () => retryTask(t.id, short(t.id)))),
    el('pre', {class: 'command'}, command(t)),
    !hasEnded(t) && (t.reasons.length > 0 || t.before > 0) && el('section', {class: 'why'}, el('h2', null, 'Why it is waiting'),
      el('ul', null, t.reasons.map((r, i) => el('li', null, r.page ? el('a', {href: r.page, 'data-key': 'reason ' + i}, r.text) : r.text)), t.before > 0 && el('li', null, t.before === 1 ? '1 task is ahead in its queue' : `${count(t.before)} tasks are ahead in its queue`))),
    el('dl', {class: 'facts'}, facts.filter(([, value]) => value || value === 0).map(([name, value]) => el('div', null, el('dt', null, name), el('dd', null, value)))),
    t.elements && elements(t),
    el('section', null, el('h2', null, 'Attempts'), t.tries.length > 0 ? attempts(t) : empty(hasEnded(t) ? 'The task never ran.' : 'None yet.')),
  ];
}

function elements(t) {
  const all = Object.entries(t.elements).filter(([name, n]) => name !== 'deaths' && n > 0);
  const sum = all.reduce((n, [, some]) => n + some, 0);
  return el('section', null, el('h2', null, `Elements: ${count(sum)}`),
    el('div', {class: 'bar', 'aria-hidden': 'true'}, all.map(([name, n]) => el('span', {class: name, 'width%': n / sum * 100}))),
    el('p', null, all.map(([name, n], i) => [i > 0 && ', ', `${count(n)} ${name.replace('_', ' ')}`]), t.running > 0 && `, ${count(t.running)} running`));
}

// attempts draws each attempt as a bar on a shared timeline.
function attempts(t) {
  const ends = t.tries.map(a => a.ended ? Date.parse(a.ended) : Date.now());
  const starts = t.tries.map((a, i) => a.started ? Date.parse(a.started) : ends[i]);
  const from = Math.min(...starts), length = Math.max(1, Math.max(...ends) - from);
  return el('ol', {class: 'attempts'}, t.tries.map((a, i) => el('li', {class: a.bad ? 'bad' : a.ended ? 'good' : 'busy'},
    el('span', {class: 'number'}, a.number), el('span', {class: 'who'}, a.worker || '–'),
    el('span', {class: 'line', 'aria-hidden': 'true'}, el('i', {'left%': (starts[i] - from) / length * 99, 'width%': Math.max(1, (ends[i] - starts[i]) / length * 100)})),
    el('span', {class: 'number'}, a.ended ? took(ends[i] - starts[i]) : since(a.started)),
    el('span', null, a.how, a.error && ': ' + a.error),
    el('span', {class: 'whole'}, a.bytes > 0 && ['stdout', 'stderr'].map(s =>
      [el('a', {href: `/page/whole?id=${t.id}&attempt=${a.number}&stream=${s}`, download: true, 'data-key': `${s} ${a.number}`}, s), ' ']), a.bytes > 0 && bytes(a.bytes)))));
}
