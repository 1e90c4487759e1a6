// Lists and downloads the files of tasks and array elements.
import {html} from './html.js';
import {stream} from './api.js';
import {Card, Empty, Pending, Table} from './components.js';
import {ask, notify} from './dialogs.js';
import {download} from './download.js';
import {bytes, capitalize, short, textOf} from './format.js';
import {Icon} from './icons.js';
import {usePoll} from './poll.js';

const maxFiles = 200;

/**
 * Files lists the files of a task, or of one of its elements.
 * @param {{id: string, element?: string}} props
 */
export function Files({id, element}) {
  const base = element ? `tasks/${id}/elements` : `tasks/${id}`, params = element ? {select: element} : {};
  const poll = usePoll([id, element].join(), async (/** @type {AbortSignal} */ signal) => {
    /** @type {wire.File[]} */
    const files = [];
    let partial = false;
    /** @param {wire.File} file */
    const add = file => file.type !== 'file' || files.push({...file, path: textOf(file.path)}) <= maxFiles;
    const listed = element
      ? stream('POST', base + '/files', {body: {select: [element]}, signal}, (/** @type {{file: wire.File}} */ entry) => add(entry.file))
      : stream('GET', base + '/files', {signal}, add);
    await listed.catch(error => {
      if (error.code !== 'files_incomplete') throw error;
      partial = true; // The page shows the attempt's warning.
    });
    return {files, partial};
  }, 0);
  /** @param {string} path */
  const save = path => download(base + '/files/' + path.split('/').map(encodeURIComponent).join('/'), params, path.split('/').pop());
  const archive = element ? `array-${short(id)}.tar` : id + '.tar', partial = poll.data?.partial;
  const saveAll = poll.data && html`<button onClick=${() => download(base + '/archive', {...params, partial}, archive)}>
    <${Icon} name="download" />${partial ? 'Kept files as tar' : 'All as tar'}
  </button>`;
  /** @param {{path: string}} file */
  const link = ({path}) => html`<button class="plain mono" title=${'Download ' + path} onClick=${() => save(path)}>${path}</button>`;
  return html`<${Card} title="Files" id="files" tools=${saveAll}>
    ${!poll.data ? html`<${Pending} poll=${poll} />` : html`<>
      <${Table} label="Files" rows=${poll.data.files.slice(0, maxFiles)} empty="No regular files." columns=${[
        ['File', link, 'grow'], ['Size', (/** @type {wire.File} */ file) => bytes(file.size), 'number'],
      ]} />
      ${poll.data.files.length > maxFiles && html`<${Empty}>Only the first ${maxFiles} files are listed.<//>`}
    <//>`}
  <//>`;
}

/**
 * listArrayFiles reports whether the finished elements have files, and returns the error that ends their list.
 * @param {string} id
 * @param {{retries: boolean, per_element?: boolean}} params
 * @returns {Promise<{hasFiles: boolean, error?: any}>}
 */
async function listArrayFiles(id, params) {
  let hasFiles = false;
  const listed = stream('POST', `tasks/${id}/elements/files`, {params, body: {}}, () => hasFiles = true);
  const error = await listed.then(() => undefined, error => error);
  return {hasFiles, error};
}

/**
 * downloadArrayFiles saves the files of all finished elements as one tar archive. It lists them first, because a
 * browser does not show why a download has failed.
 * @param {string} id
 * @param {boolean} retries whether to merge all runs
 */
export async function downloadArrayFiles(id, retries) {
  const merged = await listArrayFiles(id, {retries}), conflicts = merged.error?.code === 'files_conflict';
  const params = {retries, per_element: conflicts};
  const {hasFiles, error} = conflicts ? await listArrayFiles(id, params) : merged, partial = error?.code === 'files_incomplete';
  const run = () => download(`tasks/${id}/elements/archive`, {...params, partial}, `array-${short(id)}.tar`);
  if (error && !partial) return notify(`Cannot download the files: ${error.message}`, 'failed');
  if (!conflicts && !partial) return hasFiles ? run() : notify('No finished element has files.', 'failed');
  ask({title: 'Download the files?', verb: 'Download', run, body: html`<>
    ${conflicts && html`<p>Some elements have different files with the same name, so each element gets its own directory.</p>`}
    ${partial && html`<p>${capitalize(error.message.replace(/^submit: /, ''))}.</p>`}
  <//>`});
}
