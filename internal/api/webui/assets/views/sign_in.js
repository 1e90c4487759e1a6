import {html} from '../lib/html.js';
import {Field} from '../lib/dialogs.js';

export function SignIn({error, onToken}) {
  const submit = event => {
    event.preventDefault();
    onToken(event.target.elements.token.value.trim());
  };
  document.title = 'Sign in · mw';
  return html`<main class="sign-in"><form class="card padded" onSubmit=${submit}>
    <h1><img src="_ui/icon.svg" alt="" width="28" height="28" />Sign in to mw</h1>
    <${Field} label="Token" name="token" type="password" required autofocus />
    ${error && html`<p class="error" role="alert">${error.message}</p>`}
    <button class="primary">Sign in</button>
    <p class="muted">An administrator creates a token with <code>mw token create</code>. If you use the CLI, <code>mw ui</code> signs you in.</p>
  </form></main>`;
}
