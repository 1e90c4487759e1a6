// Formats scheduled times. Unlike other times, they do not depend on the browser's time zone.

/**
 * recordedTime formats an RFC 3339 time with its own UTC offset, as in "2027-01-05 03:00:00 +01:00".
 * @param {string} time
 */
export const recordedTime = time => `${time.slice(0, 10)} ${time.slice(11, 19)} ${time.endsWith('Z') ? '+00:00' : time.slice(-6)}`;

const dayFormat = new Intl.DateTimeFormat('en-US', {timeZone: 'UTC', month: 'short', day: 'numeric'});

/** @param {string} timeZone */
const formatIn = timeZone => new Intl.DateTimeFormat('en-US', {
  timeZone, timeZoneName: 'longOffset', hourCycle: 'h23',
  year: 'numeric', month: '2-digit', day: '2-digit', hour: '2-digit', minute: '2-digit', second: '2-digit',
});

/**
 * zoneClock returns the name of a time zone, and functions that format a time in it. If the browser lacks the zone, it
 * uses UTC.
 * @param {string} [name]
 */
export function zoneClock(name) {
  /** @type {Intl.DateTimeFormat} */
  let format;
  try {
    format = formatIn(name ||= 'UTC');
  } catch {
    format = formatIn(name = 'UTC');
  }
  /** @param {string} time */
  const parts = time => {
    const p = Object.fromEntries(format.formatToParts(new Date(time)).map(part => [part.type, part.value]));
    const offset = p.timeZoneName.replace('GMT', '') || '+00:00';
    const date = `${p.year}-${p.month}-${p.day}`;
    return {date, day: dayFormat.format(new Date(date)), clock: `${p.hour}:${p.minute}:${p.second}`, offset};
  };
  /** @param {string} time */
  const text = time => {
    const {date, clock, offset} = parts(time);
    return `${date} ${clock} ${offset}`;
  };
  return {name, parts, text};
}
