// DOM builders. Strings always become text nodes, never markup. Control characters and bidirectional
// overrides are replaced with visible symbols.

const hidden = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;

export function plain(text) {
  return String(text).replace(/\r\n?/g, '\n').replace(hidden, c => {
    const code = c.charCodeAt(0);
    if (code < 0x20) return String.fromCharCode(0x2400 + code);
    return code === 0x7f ? '\u2421' : '\ufffd';
  });
}

// el creates an element. Properties that start with "on" are event listeners, and the rest are attributes.
// Children are nodes, strings or arrays of children. Null and false values are ignored.
export function el(tag, props, ...children) {
  return fill(document.createElement(tag), props, children);
}

export function svg(tag, props, ...children) {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), props, children);
}

function fill(node, props, children) {
  for (const [name, value] of Object.entries(props ?? {})) {
    if (value == null || value === false) continue;
    if (name.startsWith('on')) node.addEventListener(name.slice(2), value);
    else if (name === 'width%') node.style.width = value + '%';
    else if (name === 'left%') node.style.left = value + '%';
    else node.setAttribute(name, value === true ? '' : plain(value));
  }
  for (const child of children.flat(Infinity)) {
    if (child == null || child === false) continue;
    node.append(child instanceof Node ? child : document.createTextNode(plain(child)));
  }
  return node;
}

// table creates a table. Each column is [heading, class], and each row is {kind, cells}.
// The keys j and k focus the first link of a row.
export function table(columns, rows) {
  return el('div', {class: 'scroll'}, el('table', null,
    el('thead', null, el('tr', null, columns.map(([name, kind]) => el('th', {class: kind, scope: 'col'}, name)))),
    el('tbody', null, rows.map(row => el('tr', {class: row.kind},
      row.cells.map((cell, i) => el('td', {class: columns[i][1]}, cell)))))));
}

export const code = text => el('code', null, text);

// empty creates a placeholder for an empty list, with suggested commands.
export function empty(text, ...commands) {
  return el('div', {class: 'empty'}, el('p', null, text), commands.map(c => el('pre', null, c)));
}

export function button(text, key, onclick, kind) {
  return el('button', {type: 'button', 'data-key': key, class: kind, onclick}, text);
}
