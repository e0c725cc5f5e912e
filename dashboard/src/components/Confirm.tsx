/* SPDX-License-Identifier: MIT */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Form } from './Form.tsx';

interface Props {
  name: string; // must be typed; empty: a click is enough
  act: string;
  keep: string;
  children: ComponentChildren;
  onAct: () => Promise<void>;
  onKeep: () => void;
}

/* A number may be typed with or without its separators. */
const plain = (text: string) => text.trim().replace(/(?<=\d),(?=\d{3})/g, '');

/* Asks for confirmation in place. For actions that cannot be undone, the name must be typed. */
export function Confirm({ name, act, keep, children, onAct, onKeep }: Props) {
  const [typed, setTyped] = useState('');

  return (
    <Form
      kind="confirm"
      act={act}
      danger
      barred={plain(typed) !== plain(name)}
      close={keep}
      onAct={onAct}
      onClose={onKeep}
    >
      <p>{children}</p>
      {name && (
        <label>
          <span>
            Type <b>{name}</b> to confirm
          </span>
          <input
            class="mono"
            value={typed}
            onInput={(e) => setTyped(e.currentTarget.value)}
            autocomplete="off"
            spellcheck={false}
          />
        </label>
      )}
    </Form>
  );
}
