// The pages for signing in: with single sign-on or a pasted token, and for "mw login".
import {html, useState} from '../lib/html.js';
import {Field} from '../lib/dialogs.js';
import {useGet} from '../lib/poll.js';
import {currentView, startSignIn} from '../lib/sso.js';

const Title = ({children}) => html`<h1><img src="_ui/icon.svg" alt="" width="28" height="28" />${children}</h1>`;
const Problem = ({error}) => error && html`<p class="error" role="alert">${error.message[0].toUpperCase() + error.message.slice(1)}</p>`;

// The provider redirects only to the recorded address, so a sign-in must start there too.
function SingleSignOn({url}) {
  const [error, setError] = useState(), page = new URL(url);
  if (page.href !== location.origin + location.pathname) return html`<a class="button" href=${page.href + currentView()}>Use single sign-on at ${page.host}</a>`;
  return html`<>
    <button type="button" class="primary" onClick=${() => startSignIn().catch(setError)}>Use single sign-on</button>
    <${Problem} error=${error} />
  <//>`;
}

export function SignIn({error, onRetry, onToken}) {
  const url = useGet('sign-in', {}, 0).data?.url;
  const submit = event => {
    event.preventDefault();
    onToken(event.target.elements.token.value.trim());
  };
  document.title = 'Sign in · mw';
  return html`<main class="sign-in"><form class="card padded" onSubmit=${submit}>
    <${Title}>Sign in to mw<//>
    <${Problem} error=${error} />
    ${onRetry && html`<button type="button" onClick=${onRetry}>Sign out again</button>`}
    ${url && html`<${SingleSignOn} url=${url} />`}
    <${Field} label=${url ? 'Or paste a token' : 'Token'} name="token" type="password" required autofocus />
    <button class=${url ? undefined : 'primary'}>Sign in</button>
    <p class="muted">An administrator creates a token with <code>mw token create</code>. If you use the CLI, <code>mw ui</code> signs you in.</p>
  </form></main>`;
}

export function TerminalSignIn({token}) {
  const {data} = useGet('sign-in', {}, 0), [isCopied, setCopied] = useState(false);
  document.title = 'Sign in · mw';
  return html`<main class="sign-in"><div class="card padded">
    <${Title}>Sign in on a terminal<//>
    ${token ? html`<>
      <p>Paste this token into <code>mw login</code>. It is valid for 12 hours. Do not give it to anyone else.</p>
      <code class="token">${token}</code>
      <button class="primary" onClick=${() => navigator.clipboard.writeText(token).then(() => setCopied(true))}>${isCopied ? 'Copied' : 'Copy'}</button>
    <//>` : data?.url ? html`<>
      <p>Sign in to get a token for <code>mw login</code>.</p>
      <${SingleSignOn} url=${data.url} />
    <//>` : data && html`<p>Single sign-on is off. An administrator creates a token with <code>mw token create</code>.</p>`}
  </div></main>`;
}
