// Line icons on a grid of 16 by 16.
import {html} from './html.js';

const circle = 'M14 8A6 6 0 1 1 2 8a6 6 0 0 1 12 0z';
const paths = {
  overview: 'M2 2v12h12M4.5 10.5l3-3.5 2 2L13.5 4',
  timeline: 'M2 4h7M5 8h9M3 12h5M10.5 12H13',
  tasks: 'M6 4h8M6 8h8M6 12h8M2.5 4h.5M2.5 8h.5M2.5 12h.5',
  workflows: 'M1.5 6h4v4h-4zM10.5 2h4v4h-4zM10.5 10h4v4h-4zM5.5 8H8M10.5 4H8v8h2.5',
  arrays: 'M2.5 2.5h4v4h-4zM9.5 2.5h4v4h-4zM2.5 9.5h4v4h-4zM9.5 9.5h4v4h-4z',
  schedules: 'M2.5 3.5h11v10h-11zM2.5 7h11M5.5 2v3M10.5 2v3',
  workers: 'M4 4h8v8H4zM6.5 1.5V4M9.5 1.5V4M6.5 12v2.5M9.5 12v2.5M1.5 6.5H4M1.5 9.5H4M12 6.5h2.5M12 9.5h2.5',
  queues: 'M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3',
  cluster: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h.5M4.5 11.25h.5',
  audit: 'M3.5 2h6l3 3v9h-9zM6 8h4M6 11h4',
  search: 'M11.5 7a4.5 4.5 0 1 1-9 0 4.5 4.5 0 0 1 9 0zM10.5 10.5L14 14',
  plus: 'M8 3v10M3 8h10',
  download: 'M8 2v8M4.5 7L8 10.5 11.5 7M3 13.5h10',
  next: 'M6 3.5L10.5 8 6 12.5',
  done: circle + 'M5.5 8.2l1.8 1.8 3.2-3.7',
  failed: circle + 'M6 6l4 4M10 6l-4 4',
  active: circle + 'M6.8 5.8v4.4L10.3 8z',
  waiting: circle + 'M8 5v3.2l2 1.3',
  closed: circle + 'M5.5 8h5',
  retried: 'M13.5 8A5.5 5.5 0 1 1 11.8 4M12.5 1.5v3h-3',
  warning: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.2',
};

export const Icon = ({name}) => html`<svg class="icon" viewBox="0 0 16 16" width="16" height="16" aria-hidden="true"><path d=${paths[name]} /></svg>`;
