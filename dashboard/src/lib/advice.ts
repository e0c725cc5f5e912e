/* SPDX-License-Identifier: MIT
 *
 * Commands and paths, which differ between the packages and the download. */
import { session } from '../api/http.ts';

const folder = () => session.value?.download;

export const shellWord = (text: string) =>
  /^[\w/.:+@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

export const etc = () => (folder() ? `${folder()}/etc` : '/etc/kvs');

export const kvsd = () => (folder() ? shellWord(`${folder()}/bin/kvsd`) : 'sudo kvsd');

export const requireTokens = () =>
  `${kvsd()} token new --role admin && ${kvsd()} token require` +
  (folder() ? '' : " && sudo systemctl reload 'kvs@*'");

export const startStorage = () =>
  folder()
    ? `${kvsd()} -c ${shellWord(`${etc()}/storage.yaml`)}`
    : 'sudo systemctl enable --now kvs@storage';

/* The end of a sentence about another machine, whose folder is unknown. */
export function restart(unit: string): string {
  const kind = unit.replace('kvs@', '');

  if (!folder()) {
    return `run \`sudo systemctl restart ${unit}\`. Log: \`sudo journalctl -u ${unit}\`.`;
  }
  return ['standalone', 'join'].includes(kind)
    ? 'run `./start` in the folder of kvs.'
    : `run \`bin/kvsd -c etc/${kind}.yaml\` in the folder of kvs.`;
}
