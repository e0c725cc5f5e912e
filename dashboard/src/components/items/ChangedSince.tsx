/* SPDX-License-Identifier: MIT */
import type { ComponentChildren } from 'preact';

/* Shows what somebody else has made of an item, while a form is about an earlier version. */
export const ChangedSince = (props: { since: string; children: ComponentChildren }) => (
  <div class="changed-since">
    <p class="warn" role="status">
      Since {props.since}, this item was changed. This is its value now:
    </p>
    {props.children}
  </div>
);
