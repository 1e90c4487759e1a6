// The current view and its filters are in the URL's fragment, as in #/tasks?state=failed.

export function queryString(params) {
  const given = Object.entries(params ?? {}).filter(([, value]) => value !== undefined && value !== null && value !== '' && value !== false);
  return given.length > 0 ? '?' + new URLSearchParams(given) : '';
}

export const href = (path, params) => '#/' + path + queryString(params);

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

export function route() {
  const [, path, query] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/s);
  return {path, parts: path.split('/').map(decode), params: Object.fromEntries(new URLSearchParams(query))};
}

// withParams returns the address of the current view with some parameters changed.
export const withParams = changes => href(route().path, {...route().params, ...changes});

let kindOfPage = {};

// section returns the entry of the navigation to which the current view belongs.
export function section() {
  const {path, parts} = route();
  return kindOfPage.path === path ? kindOfPage.section : parts[0] || 'overview';
}

// setSection overrides the section, because a URL does not show whether a task is an array or a workflow.
export function setSection(section) {
  kindOfPage = {path: route().path, section};
  dispatchEvent(new Event('mw-section'));
}

export function navigate(address) {
  location.hash = address;
}

// setFilter changes parameters and returns to the first page. While the user types, it replaces the
// entry in the browser's history.
export function setFilter(changes, replace = false) {
  const address = withParams({cursor: '', offset: '', ...changes});
  if (replace) location.replace(address);
  else navigate(address);
}
