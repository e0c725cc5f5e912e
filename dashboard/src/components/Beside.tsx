/* SPDX-License-Identifier: MIT */
import type { ComponentChildren } from 'preact';

interface Props {
  list: ComponentChildren;
  detail: ComponentChildren; // details of the chosen entry, if any
  wide?: boolean; // the details need more room than the list
  back: string; // address of the list alone
}

/* A list with the details of the chosen entry next to it, or on a narrow page in place of the list.
 */
export function Beside({ list, detail, wide, back }: Props) {
  return (
    <div class={`beside ${list && detail ? 'two' : ''} ${wide ? 'wide-detail' : ''}`}>
      {list && <div class="list">{list}</div>}
      {detail && (
        <div class="detail">
          {list && (
            <a class="btn back" href={back}>
              Back to the list
            </a>
          )}
          {detail}
        </div>
      )}
    </div>
  );
}
