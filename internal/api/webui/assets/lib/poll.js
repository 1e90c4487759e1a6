// Keeps the data of a view up to date.
import {useEffect, useLayoutEffect, useState} from './html.js';
import {get} from './api.js';

const requestTimeout = 15000;
const loadingInterval = 500; // Replaces the interval while the master's index is incomplete.
const outages = new Set(); // The polls whose last request failed because of an outage.

export const isOffline = () => outages.size > 0;

function setOutage(poll, failed) {
  const before = isOffline();
  if (failed) outages.add(poll);
  else outages.delete(poll);
  if (before !== isOffline()) dispatchEvent(new Event('mw-connection'));
}

// refresh makes all views reload immediately.
export const refresh = () => dispatchEvent(new Event('mw-refresh'));

// usePoll calls load repeatedly and returns {data, error, stale}. It starts again when the key changes,
// and keeps the old data, marked as stale, until the new data arrives. A slow request lengthens the
// interval, and a hidden tab sends no requests. If the interval is 0, only an outage repeats the call.
export function usePoll(key, load, interval = 2000) {
  const [state, setState] = useState({});
  useEffect(() => {
    if (key === null) return;
    let timer, request;
    const run = async () => {
      clearTimeout(timer);
      if (document.hidden && request) return;
      request?.abort();
      const own = request = new AbortController(), began = performance.now();
      let pause = interval, backoff = 3;
      try {
        const data = await load(AbortSignal.any([own.signal, AbortSignal.timeout(requestTimeout)]));
        if (own.signal.aborted) return;
        setState({key, data});
        if (data?.loading) [pause, backoff] = [loadingInterval, 0];
        setOutage(run, false);
      } catch (error) {
        if (own.signal.aborted) return;
        const isOutage = error.isOutage ?? true;
        setState(old => isOutage ? old : {key, error});
        setOutage(run, isOutage);
        if (isOutage) {
          timer = setTimeout(run, 1000);
          return;
        }
      }
      if (pause > 0) timer = setTimeout(run, Math.max(pause, Math.min(backoff * (performance.now() - began), 10000)));
    };
    run();
    addEventListener('mw-refresh', run);
    if (interval > 0) document.addEventListener('visibilitychange', run);
    return () => {
      removeEventListener('mw-refresh', run);
      document.removeEventListener('visibilitychange', run);
      clearTimeout(timer);
      request.abort();
      setOutage(run, false);
    };
  }, [key, interval]);
  return key === null ? {} : {data: state.data, error: state.key === key ? state.error : undefined, stale: state.key !== key};
}

// useGet polls one route. If the path is null, it does nothing.
/** @type {<P extends string>(path: P, params?: object, interval?: number) => {data?: wire.Get<P>, error?: any, stale?: boolean}} */
export const useGet = (path, params, interval) => usePoll(path && path + JSON.stringify(params), signal => get(path, params, signal), interval);

// useEvent renders a component again whenever the window receives the event.
export function useEvent(name) {
  const [, setCount] = useState(0);
  useLayoutEffect(() => {
    const update = () => setCount(n => n + 1);
    addEventListener(name, update);
    return () => removeEventListener(name, update);
  }, [name]);
}
