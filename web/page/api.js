// Requests to the server, and dialogs.
import {el, plain} from './dom.js';

export async function get(path, params, signal) {
  const query = new URLSearchParams(params);
  return parseResponse(await fetch('/page/' + path + (query.size ? '?' + query : ''), {signal}));
}

async function parseResponse(response) {
  if (response.status === 401) location.assign('/'); // The master has restarted, so the cookie is invalid.
  const body = await response.json().catch(() => ({error: response.statusText}));
  if (!response.ok) throw new Error(body.error);
  return body;
}

// change sends an action to the server and shows the result.
export async function change(request) {
  try {
    const response = await fetch('/page/do', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify(request)});
    notify((await parseResponse(response)).said);
    dispatchEvent(new Event('changed'));
    return true;
  } catch (e) {
    notify(e.message, true);
    return false;
  }
}

let hideTimer;

// notify shows a message for a few seconds.
export function notify(text, isError) {
  const toast = document.getElementById('toast');
  toast.textContent = plain(text);
  toast.className = isError ? 'wrong' : '';
  toast.hidden = false;
  clearTimeout(hideTimer);
  hideTimer = setTimeout(() => { toast.hidden = true; }, isError ? 10000 : 4000);
}

const dialog = document.getElementById('dialog');

// confirm opens a confirmation dialog with optional fields, each {name, label, value, type}.
// It returns the fields' values, or null if the user dismisses the dialog.
export function confirm(title, text, yes, fields = []) {
  return new Promise(resolve => {
    const inputs = fields.map(f => el('input', {name: f.name, value: f.value, type: f.type ?? 'text', min: f.type === 'number' ? 0 : null, autocomplete: 'off'}));
    const done = value => { dialog.close(); resolve(value); };
    const go = () => done(Object.fromEntries(inputs.map(i => [i.name, i.type === 'number' ? +i.value : i.value])));
    const first = el('button', {type: 'button', class: 'main', onclick: go}, yes);
    dialog.replaceChildren(el('h2', null, title), text ? el('p', null, text) : '',
      ...inputs.map((input, i) => el('label', null, fields[i].label, input)),
      el('div', {class: 'buttons'}, first, el('button', {type: 'button', onclick: () => done(null)}, 'Back')));
    dialog.onclose = () => resolve(null);
    dialog.onkeydown = e => {
      if (e.key === 'Enter' && e.target instanceof HTMLInputElement) go();
    };
    dialog.showModal();
    (inputs[0] ?? first).focus();
  });
}

export function showKeys() {
  const keys = [['/', 'search tasks'], ['j k', 'next and previous row'], ['Enter', 'open'], ['c', 'cancel the task'], ['r', 'retry the task'],
    ['1 … 7', 'switch pages'], ['?', 'show this help'], ['Esc', 'close the dialog']];
  dialog.replaceChildren(el('h2', null, 'Keyboard shortcuts'),
    el('dl', {class: 'keys'}, keys.map(([key, what]) => [el('dt', null, key.split(' ').map(k => k === '…' ? ' … ' : el('kbd', null, k))), el('dd', null, what)])),
    el('div', {class: 'buttons'}, el('button', {type: 'button', class: 'main', onclick: () => dialog.close()}, 'Close')));
  dialog.onclose = null;
  dialog.onkeydown = null;
  dialog.showModal();
}

export async function cancelTask(id, name) {
  if (await confirm(`Cancel task ${name}?`, 'If the task is running, its command is stopped.', 'Cancel the task')) await change({do: 'cancel', name: id});
}

export async function retryTask(id, name) {
  if (await confirm(`Retry task ${name}?`, 'The command is submitted as a new task. An array is retried with all of its elements.', 'Retry')) await change({do: 'retry', name: id});
}
