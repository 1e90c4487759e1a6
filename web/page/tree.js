// A read-only znode browser.
import {el, table} from './dom.js';
import {get} from './api.js';
import {bytes, count, since} from './format.js';

export const load = (params, signal) => get('tree', {path: params.path ?? '/'}, signal);

const link = (path, text) => el('a', {href: '#/tree?path=' + encodeURIComponent(path), 'data-key': 'tree ' + path}, text);

export function draw(z) {
  const parts = z.path.split('/').filter(Boolean);
  const below = name => (z.path === '/' ? '' : z.path) + '/' + name;
  return [el('h1', {class: 'path'}, link('/', '/'), parts.map((part, i) => [' ', link('/' + parts.slice(0, i + 1).join('/'), part), i < parts.length - 1 && ' /'])),
    el('p', {class: 'about'}, bytes(z.bytes), ', version ', z.version, ', changed ', since(z.changed), ' ago', z.ephemeral && `, owned by session ${z.ephemeral}`),
    z.text && el('pre', {class: 'output'}, pretty(z.text)),
    z.total > 0 && (z.children.length > 0 ? table([[`${count(z.total)} children`, 'text']], z.children.map(name => ({cells: [link(below(name), name)]})))
      : el('p', null, `${count(z.total)} children, too many to list`)),
    z.total > z.children.length && z.children.length > 0 && el('p', null, `Showing the last ${count(z.children.length)} by name.`)];
}

function pretty(text) {
  try {
    return JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text;
  }
}
