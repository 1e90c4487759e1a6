// The entry point: signs in, draws the navigation, and selects the view for the current URL.
import {html, render, useEffect, useErrorBoundary, useLayoutEffect, useRef, useState} from './lib/html.js';
import {call, canSubmit, get, isAdmin, session, viewedOwners} from './lib/api.js';
import {Header, Notice, Table} from './lib/components.js';
import {ask, Dialogs} from './lib/dialogs.js';
import {Icon} from './lib/icons.js';
import {isOffline, useEvent} from './lib/poll.js';
import {href, navigate, route, section} from './lib/router.js';
import {finishSignIn, isProviderResponse, terminalView} from './lib/sso.js';
import {Audit} from './views/audit.js';
import {Cluster} from './views/cluster.js';
import {Element} from './views/element.js';
import {Overview} from './views/overview.js';
import {Queues} from './views/queues.js';
import {Schedule} from './views/schedule.js';
import {Schedules} from './views/schedules.js';
import {SignIn, TerminalSignIn} from './views/sign_in.js';
import {Submit} from './views/submit.js';
import {Task} from './views/task.js';
import {Tasks} from './views/tasks.js';
import {Timeline} from './views/timeline.js';
import {Worker} from './views/worker.js';
import {Workers} from './views/workers.js';
import {Znodes} from './views/znodes.js';

const sections = [
  ['overview', 'Overview'], ['timeline', 'Timeline'], ['tasks', 'Tasks'], ['workflows', 'Workflows'], ['arrays', 'Arrays'], ['schedules', 'Schedules'],
  ['workers', 'Workers'], ['queues', 'Queues'], ['cluster', 'Cluster'], ['audit', 'Audit log'],
];

const NotFound = () => html`<${Header} title="Page not found" about="This address does not belong to a view." />`;

/** @param {{parts: string[], params: any}} props */
function viewOf({parts: [first, name], params}) {
  switch (first) {
    case '': case 'overview': return [Overview];
    case 'timeline': return [Timeline];
    case 'tasks': case 'task': {
      const [id, element] = (name ?? params.id ?? '').split('.');
      return element ? [Element, {id, element}] : id ? [Task, {id}] : [Tasks];
    }
    case 'workflows': return [Tasks, {kind: 'workflow'}];
    case 'arrays': return [Tasks, {kind: 'array'}];
    case 'submit': return [Submit];
    case 'schedules': return name ? [Schedule, {name}] : [Schedules];
    case 'workers': return name ? [Worker, {name}] : [Workers];
    case 'queues': return [Queues];
    case 'cluster': case 'service': return [Cluster];
    case 'audit': return [Audit];
    case 'tree': return [isAdmin() ? Znodes : NotFound];
    default: return [NotFound];
  }
}

const shortcuts = [
  ['/', 'Search tasks'], ['1 to 9, 0', 'Open a page of the navigation'], ['j, k', 'Select the next or previous row'], ['Enter', 'Open the selected row'],
  ['x', 'Check the selected row'], ['c, r', 'Cancel or retry the open task, or the checked tasks'], ['Arrow keys', 'Move within a chart, a map or the timeline'], ['?', 'Show this list'],
];

function showShortcuts() {
  ask({title: 'Keyboard shortcuts', verb: 'Close', body: html`<${Table} label="Shortcuts" rows=${shortcuts} columns=${[['Key', ([key]) => html`<kbd>${key}</kbd>`], ['Action', ([, action]) => action, 'wrap']]} />`});
}

function onKey(event) {
  const {key, target} = event;
  if (event.ctrlKey || event.metaKey || event.altKey || target.closest('dialog, textarea, select, input:not([type=checkbox])')) return;
  const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll('main .row-link')]);
  const at = rows.findIndex(link => link.closest('tr')?.contains(target));
  if (key === '/') /** @type {HTMLElement} */ (document.querySelector('#search')).focus();
  else if (key === '?') showShortcuts();
  else if (/^\d$/.test(key)) navigate(href(sections.at(key - 1)[0]));
  else if (key === 'j' || key === 'k') rows[Math.max(0, Math.min(rows.length - 1, at + (key === 'j' ? 1 : -1)))]?.focus();
  else if (key === 'x') target.closest('tr')?.querySelector('[type=checkbox]')?.click();
  else if (key === 'c' || key === 'r') /** @type {HTMLElement} */ (document.querySelector(`[data-key=${key}]`))?.click();
  else return;
  event.preventDefault();
}

function search(event) {
  event.preventDefault();
  const input = event.target.elements.search, text = input.value.trim();
  navigate(/^(task-)?\d+(\.\d+)?$/.test(text) ? href('tasks/' + text) : href('tasks', {q: text}));
  input.value = '';
  input.blur();
}

function View({view: [Component, props], params}) {
  const [error] = useErrorBoundary(console.error);
  return error ? html`<${Notice} tone="failed" title="This page cannot be displayed">${String(error)}<//>` : html`<${Component} ...${props} params=${params} />`;
}

function Shell({onSignOut}) {
  useEvent('mw-connection');
  useEvent('mw-section');
  const current = route(), main = useRef(), shownPath = useRef(current.path), {user} = session;
  useLayoutEffect(() => {
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
  useLayoutEffect(() => {
    if (shownPath.current === current.path) return;
    shownPath.current = current.path;
    main.current.focus();
    scrollTo(0, 0);
  });
  return html`<div class="shell">
    <header class="sidebar">
      <button class="skip" onClick=${() => main.current.focus()}>Skip to content</button>
      <a class="brand" href="#/"><img src="_ui/icon.svg" alt="" width="26" height="26" />mw</a>
      <nav aria-label="Main">${sections.map(([path, text]) => html`
        <a href=${href(path)} aria-current=${path === section() ? 'page' : undefined}><${Icon} name=${path} />${text}</a>`)}
      </nav>
      <div class="account">
        <span><strong title=${user.person && 'Owner: ' + user.owner}>${user.person ? user.person.email ?? user.name : user.owner}</strong> <span class="chip">${[user.role, viewedOwners().join(', ')].filter(Boolean).join(' for ')}</span></span>
        <span>
          <button class="plain optional" onClick=${showShortcuts}>Shortcuts</button>
          <button class="plain" onClick=${onSignOut}>Sign out</button>
        </span>
      </div>
    </header>
    <div class="content">
      <form class="topbar" role="search" onSubmit=${search}>
        <label><${Icon} name="search" /><input id="search" type="search" placeholder="Search, or enter an ID" aria-label="Search tasks, or enter an ID" autocomplete="off" /></label>
        ${canSubmit() && html`<a class="button" href=${href('submit')}><${Icon} name="plus" />New task</a>`}
      </form>
      <main ref=${main} tabindex="-1">
        <div role="alert" class="offline">${isOffline() && html`<${Notice} title="Reconnecting…">The master does not respond, so this page may be out of date.<//>`}</div>
        <${View} key=${current.path + (current.params.id ?? '')} view=${viewOf(current)} params=${current.params} />
      </main>
    </div>
    <${Dialogs} />
  </div>`;
}

function App() {
  useEvent('hashchange');
  const [{status, error, onRetry}, setState] = useState({status: 'connecting'}), retry = useRef(), [terminalToken, setTerminalToken] = useState('');
  const signOut = error => {
    session.token = '';
    setState({status: 'signed out', error});
  };
  // The browser forgets the token first, so that it keeps no access even if the revocation fails.
  const revoke = async token => {
    session.token = '';
    try {
      await call('POST', 'sign-out', {headers: {Authorization: 'Bearer ' + token}, signal: AbortSignal.timeout(10000), keepalive: true});
    } catch (cause) {
      const error = new Error('Your sign-in may still be valid, because its revocation failed. It is deleted from this browser. ' + cause.message);
      if (cause.status !== 401) return setState({status: 'signed out', error, onRetry: () => revoke(token)});
    }
    setState({status: 'signed out'});
  };
  const onSignOut = () => {
    setState({status: 'signing out'});
    revoke(session.token);
  };
  const signIn = async () => {
    clearTimeout(retry.current);
    try {
      const user = await get('whoami');
      if (user.role === 'worker') return signOut(new Error('A worker token cannot use the web UI. Use a viewer, user or admin token.'));
      session.user = user;
      setState({status: 'signed in'});
    } catch (error) {
      if (error.status === 401) return;
      setState({status: 'connecting', error});
      retry.current = setTimeout(signIn, 1000);
    }
  };
  const acceptToken = token => {
    if (!/^[!-~]+$/.test(token)) return signOut(new Error('This is not a token: it contains spaces or special characters.'));
    session.token = token;
    signIn();
  };
  const acceptProviderResponse = async () => {
    try {
      const token = await finishSignIn();
      if (location.hash === terminalView) setTerminalToken(token);
      else session.token = token;
      signIn();
    } catch (error) {
      setState({status: 'signed out', error}); // A stored token stays, so that a forged link cannot sign anybody out.
    }
  };
  // A sign-in link has the token in its fragment. Remove the token from the address bar.
  const linkToken = location.hash.match(/^#token=(.*)/)?.[1];
  useEffect(() => {
    if (linkToken === undefined) return;
    location.replace('#/');
    setState({status: 'connecting'});
    acceptToken(linkToken);
  }, [linkToken]);
  useEffect(() => {
    // Several requests can be rejected together. The later ones must not erase the reason.
    addEventListener('mw-signed-out', (/** @type {CustomEvent} */ event) => session.token ? signOut(event.detail) : setState(old => ['signing out', 'signed out'].includes(old.status) ? old : {status: 'signed out'}));
    addEventListener('storage', signIn); // Another tab has signed in or out.
    if (isProviderResponse()) acceptProviderResponse();
    else if (linkToken === undefined) signIn();
  }, []);
  if (status === 'connecting' || linkToken !== undefined) return html`<main class="sign-in"><p class="loading">${error ? error.message + ' Reconnecting…' : 'Loading…'}</p></main>`;
  if (status === 'signing out') return html`<main class="sign-in"><p class="loading">Signing out…</p></main>`;
  if (location.hash === terminalView) return html`<${TerminalSignIn} token=${terminalToken} />`;
  return status === 'signed in' ? html`<${Shell} onSignOut=${onSignOut} />` : html`<${SignIn} error=${error} onRetry=${onRetry} onToken=${acceptToken} />`;
}

document.querySelector('#starting').remove();
render(html`<${App} />`, document.body.appendChild(document.createElement('div')));
