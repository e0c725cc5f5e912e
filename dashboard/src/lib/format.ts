/* SPDX-License-Identifier: MIT
 *
 * Numbers, sizes, durations and times in a readable form. */

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

/* Used instead of toLocaleString, whose first call would delay the first page noticeably. */
const grouped = (digits: string) => digits.replace(/\B(?=(\d{3})+(\.|$))/g, ',');

export const count = (n: number) => grouped(String(Math.round(n)));

/* "1 partition", "5 partitions". */
export function many(n: number, one: string, more = one + 's'): string {
  return `${count(n)} ${n === 1 ? one : more}`;
}

/* "One partition", for the start of a sentence. */
export function manyFirst(n: number, one: string, more?: string): string {
  return n === 1 ? `One ${one}` : many(n, one, more);
}

/* "a", "a and b", "a, b and c". */
export function listed(names: string[], last = 'and'): string {
  return names.length < 2
    ? names.join('')
    : `${names.slice(0, -1).join(', ')} ${last} ${names.at(-1)}`;
}

/* "orders, carts and 12 more tables". total: the number of things, if `names`
 * has only some of them. */
export function firstOf(names: string[], max: number, unit = '', total = names.length): string {
  const shown = total > max + 1 || total > names.length ? names.slice(0, max) : names;
  const rest = total - shown.length;

  return listed(
    rest > 0
      ? [...shown, `${count(rest)} more${unit && ` ${unit}${rest === 1 ? '' : 's'}`}`]
      : shown,
  );
}

export const stopped = (text: string) => (/[.!?:]$/.test(text) ? text : `${text}.`);
/* Names such as min_in_sync_replicas are not capitalized. */
export const sentence = (text: string) =>
  stopped(/^\w*_/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1));

export function short(n: number): string {
  if (n >= 1e6) {
    return `${+(n / 1e6).toFixed(1)} M`;
  }
  return n >= 1000 ? `${+(n / 1000).toFixed(1)} k` : `${+n.toFixed(1)}`;
}

/* A rare event must not look like none. */
export const perSecond = (n: number): string =>
  `${n > 0 && n < 0.1 ? '< 0.1' : n < 10 ? +n.toFixed(1) : count(n)}/s`;

export function bytes(n: number): string {
  let unit = 0;

  while (n >= 1024 && unit < UNITS.length - 1) {
    n /= 1024;
    unit++;
  }
  return `${Number.isInteger(n) ? n : n.toFixed(n < 100 ? 1 : 0)} ${UNITS[unit]}`;
}

/* Exact, so that a form can send it back unchanged: "1 MiB", "1,500 B". */
export function exactBytes(n: number): string {
  let unit = 0;

  while (n > 0 && n % 1024 === 0 && unit < UNITS.length - 1) {
    n /= 1024;
    unit++;
  }
  return `${count(n)} ${UNITS[unit]}`;
}

/* "0.05 ms", "25 ms", "1.2 s". */
export function latency(ms: number): string {
  if (ms > 0 && ms < 0.01) {
    return '< 0.01 ms';
  }
  const [n, unit] = ms < 1000 ? [ms, 'ms'] : [ms / 1000, 's'];

  return `${+n.toFixed(n < 10 ? 2 : n < 100 ? 1 : 0)} ${unit}`;
}

/* The two largest units: "2 h 15 min". */
export function span(milliseconds: number): string {
  const s = Math.max(milliseconds > 0 ? 1 : 0, Math.floor(milliseconds / 1000));

  if (s < 60) {
    return `${s} s`;
  }
  if (s < 3600) {
    return `${Math.floor(s / 60)} min`;
  }
  if (s < 48 * 3600) {
    const minutes = Math.floor((s % 3600) / 60);

    return `${Math.floor(s / 3600)} h${minutes ? ` ${minutes} min` : ''}`;
  }
  return `${Math.floor(s / 86400)} days`;
}

const pad = (n: number) => String(n).padStart(2, '0');

export function clock(at: number): string {
  const d = new Date(at);

  return `${pad(d.getHours())}:${pad(d.getMinutes())}:${pad(d.getSeconds())}`;
}

/* The time if it is today, otherwise the day and the time. */
export function moment(at: number, now = Date.now()): string {
  const d = new Date(at);

  return d.toDateString() === new Date(now).toDateString()
    ? clock(at)
    : `${d.getFullYear()}-${pad(d.getMonth() + 1)}-${pad(d.getDate())} ${clock(at).slice(0, 5)}`;
}

/* "2026-03-02 15:02:10 +01:00": the local time with its zone, for a time that is passed on. */
export function zoned(at: number): string {
  const minutes = -new Date(at).getTimezoneOffset();
  const local = new Date(at + minutes * 60_000).toISOString().slice(0, 19).replace('T', ' ');
  const size = Math.abs(minutes);

  return `${local} ${minutes < 0 ? '-' : '+'}${pad(Math.floor(size / 60))}:${pad(size % 60)}`;
}

/* Reads that form, and those of RFC 3339. A time without a zone is local. null: malformed. */
export function parseZoned(text: string): number | null {
  const [, day, time, zone = ''] =
    /^(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) *(Z|UTC|[+-]\d\d:\d\d)?$/.exec(
      text.trim(),
    ) ?? [];

  return Date.parse(`${day}T${time}${zone.replace('UTC', 'Z')}`) || null;
}

/* "21:23 to 21:27", with seconds if it was short, with the day unless that is today. */
export function period(from: number, to: number, now = Date.now()): string {
  const digits = to - from < 120_000 ? 8 : 5;
  const day = (at: number, other: number) =>
    new Date(at).toDateString() === new Date(other).toDateString()
      ? ''
      : moment(at, other).slice(0, 11);

  return `${day(from, now)}${clock(from).slice(0, digits)} to ${day(to, from)}${clock(to).slice(0, digits)}`;
}

const FACTORS = new Map([
  ['', 1],
  ['k', 1e3],
  ['M', 1e6],
  ...UNITS.map((unit, i): [string, number] => [unit, 1024 ** i]),
]);

/* "100 B", "4 KiB", "1,000" as a whole number; null: invalid. Only sizes such as "1.1 KiB" are
 * rounded, because the pages show them like that. */
export function parseSize(text: string): number | null {
  const [, digits, unit] =
    /^((?:\d+|\d{1,3}(?:,\d{3})+)(?:\.\d+)?)\s*(\w*)$/.exec(text.trim()) ?? [];
  const factor = FACTORS.get(unit ?? '');
  const exact = digits && factor ? Number(digits.replaceAll(',', '')) * factor : NaN;
  const isWhole = Math.abs(exact - Math.round(exact)) < 1e-6;

  return isWhole || (digits && factor && unit!.endsWith('iB')) ? Math.round(exact) : null;
}

const UNIT_MS: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const DURATION_PART = /(\d{1,9}(?:\.\d+)?) *(ms|s|m(?:in)?|h|d(?:ays?)?) */g;

/* "30m" or "2 h 15 min" in milliseconds, or null if it is malformed. */
export function parseDuration(text: string): number | null {
  const ms = [...text.matchAll(DURATION_PART)].map(
    ([, n, unit]) => Number(n) * (UNIT_MS[unit!] ?? UNIT_MS[unit![0]!]!),
  );

  return text && !text.replace(DURATION_PART, '') ? Math.round(ms.reduce((a, b) => a + b)) : null;
}
