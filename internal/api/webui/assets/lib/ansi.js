// Converts terminal output to lines of styled text. Only colors and weight take effect.

// A control sequence, a string such as a hyperlink or a window title, or a two-character escape.
const escapes = /\x1b(?:\[([0-9;:?]*)[ -/]*([@-~])|\][^\x07\x1b\n]*(?:\x07|\x1b\\)|[()][0-9A-B])/g;

// nearest maps red, green and blue from 0 to 255 to one of the eight basic colors. The style sheet
// makes those colors readable.
function nearest(...rgb) {
  const brightest = Math.max(...rgb);
  return brightest - Math.min(...rgb) < 40 ? 7 : rgb.reduce((bits, value, i) => bits | (value > brightest * .6 ? 1 << i : 0), 0);
}

function fromPalette(n) {
  return n < 16 ? n % 8 : n > 231 ? 7 : nearest(...[36, 6, 1].map(unit => Math.floor((n - 16) / unit) % 6 * 51));
}

function applyCodes(style, text) {
  const codes = text.split(/[;:]/).map(Number);
  while (codes.length > 0) {
    const code = codes.shift();
    if (code === 0) style = {};
    else if (code === 1 || code === 22) style = {...style, bold: code === 1};
    else if (code === 39) style = {...style, color: undefined};
    else if (code >= 30 && code <= 37 || code >= 90 && code <= 97) style = {...style, color: code % 10};
    else if (code === 38 || code === 48) {
      const color = codes.shift() === 5 ? fromPalette(codes.shift()) : nearest(...codes.splice(0, 3));
      if (code === 38) style = {...style, color};
    }
  }
  return style;
}

// parse returns one {text, spans} per line. Each span is {text, bold, color}. As in a terminal, a
// carriage return starts the line again, so a progress bar shows its last state.
export function parse(output) {
  let style = {};
  return output.replace(/\n$/, '').split('\n').map(line => {
    let spans = [], at = 0, restart = false;
    const add = text => text.split('\r').forEach((piece, i) => {
      restart ||= i > 0;
      if (piece === '') return;
      if (restart) spans = [];
      restart = false;
      spans.push({...style, text: piece});
    });
    for (const match of line.matchAll(escapes)) {
      add(line.slice(at, match.index));
      if (match[2] === 'm') style = applyCodes(style, match[1]);
      at = match.index + match[0].length;
    }
    add(line.slice(at));
    return {text: spans.map(span => span.text).join(''), spans};
  });
}
