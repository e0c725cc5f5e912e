/* SPDX-License-Identifier: MIT */
import { stopped } from '../lib/format.ts';
import { Icon } from './Icon.tsx';

/* What a change allows, but its user may not expect. */
export function Warnings({ texts, onClose }: { texts: string[]; onClose?: () => void }) {
  return texts.length === 0 ? null : (
    <div class="warnings" role="status">
      <ul>
        {texts.map((text) => (
          <li key={text}>
            <Icon name="warn" /> Warning: {stopped(text)}
          </li>
        ))}
      </ul>
      {onClose && (
        <button class="btn bare" onClick={onClose}>
          Dismiss
        </button>
      )}
    </div>
  );
}
