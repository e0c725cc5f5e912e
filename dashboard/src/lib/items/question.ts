/* SPDX-License-Identifier: MIT
 *
 * Which items an address of the page Items asks for. The list, the count, the export and the
 * deletion all take their parameters from here, so they concern the same items. */

/* The values of the address, which are percent-encoded. */
export type Question = Readonly<Record<string, string>>;

/* An address has each name once, so each member of an index has a name of its own. */
export const EQUALS = ['eq', 'eq2', 'eq3', 'eq4'] as const;

/* The parameters of the API that leave items out, each as name=value. */
export function criteriaOf(raw: Question): string[] {
  const given = (...names: string[]) => names.filter((n) => raw[n]).map((n) => `${n}=${raw[n]}`);

  if (!raw['by']) {
    return given('prefix', 'where');
  }
  const gap = EQUALS.findIndex((name) => !raw[name]);
  const fixed = EQUALS.slice(0, gap < 0 ? undefined : gap).map((name) => `eq=${raw[name]}`);

  return [...fixed, ...given('from', 'to', 'prefix', 'where')];
}

/* Identifies the search in an address, whichever page of its results is shown. */
export const searchOf = (raw: Question) =>
  [raw['table'], raw['by'], raw['match'], raw['order'], ...criteriaOf(raw)].join(' ');

/* The path of a live query for these items. */
export function livePath(table: string, raw: Question): string {
  const index = raw['by'] ? [`index=${raw['by']}`] : [];
  const select = raw['select'] ? [`select=${raw['select']}`] : [];

  return `/v1/tables/${table}/live?${[...index, ...select, ...criteriaOf(raw)].join('&')}`;
}

/* The path of a request for these items, with further parameters. */
export function questionPath(table: string, raw: Question, ...more: string[]): string {
  const source = raw['by'] ? `indexes/${raw['by']}/items` : 'items';

  return `/v1/tables/${table}/${source}?${[...more, ...criteriaOf(raw)].join('&')}`;
}
