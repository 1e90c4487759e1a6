// Templates for Preact. Every string in a template stays text, and its control characters are visible.
import {h, Fragment} from '../vendor/preact.js';
import htm from '../vendor/htm.js';

export {render} from '../vendor/preact.js';
export {useEffect, useErrorBoundary, useLayoutEffect, useMemo, useRef, useState} from '../vendor/preact-hooks.js';

// Control characters other than tab and newline, and the characters that reorder text.
const invisible = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;

export const visible = text => text.replace(invisible, c => c < ' ' ? String.fromCharCode(0x2400 + c.charCodeAt(0)) : '\ufffd');

const clean = child => typeof child === 'string' ? visible(child) : Array.isArray(child) ? child.map(clean) : child;

export const html = htm.bind(function (type, props, ...children) {
  this[0] = 3; // Disables htm's cache of static subtrees, so that no two places share a node.
  return h(type || Fragment, props, ...children.map(clean));
});

// classes joins the class names that are not false.
export const classes = (...names) => names.filter(Boolean).join(' ');
