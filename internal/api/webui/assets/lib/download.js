// Saves a response of the API as a file.
import {call} from './api.js';
import {notify} from './dialogs.js';
import {queryString} from './router.js';

// download starts a download. A link cannot carry a header, so it carries a ticket for this URL instead
// of the token.
export async function download(path, params, name) {
  try {
    const {ticket} = await call('POST', 'download-tickets', {body: {url: '/v1/' + path + queryString(params)}});
    Object.assign(document.createElement('a'), {href: 'v1/' + path + queryString({...params, ticket}), download: name}).click();
  } catch (error) {
    notify(`Cannot download ${name}: ${error.message}`, 'failed');
  }
}
