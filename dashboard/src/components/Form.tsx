/* SPDX-License-Identifier: MIT
 *
 * A form that opens in place: it takes the focus, Escape closes it, and errors are shown next to
 * its buttons. */
import type { ComponentChildren, RefObject } from 'preact';
import { useRef } from 'preact/hooks';
import type { Problem } from '../api/http.ts';
import { useAction, type Action } from '../lib/action.ts';
import { useFocus } from '../lib/focus.ts';
import { Trouble } from './State.tsx';

interface Props {
  kind?: string; // an additional CSS class
  act: string;
  danger?: boolean;
  barred?: boolean; // disables the main button, because something is missing
  close?: string;
  said?: string; // a text beside the buttons
  form?: RefObject<HTMLFormElement | null>;
  action?: Action; // if it is shared with other buttons
  trouble?: (error: Problem | undefined) => ComponentChildren; // replaces the message of the server
  after?: ComponentChildren;
  children?: ComponentChildren;
  onAct: (fields: FormData) => Promise<void>;
  onClose: () => void;
  onInput?: () => void;
  onCancel?: () => void; // while there is work that can be cancelled
}

export function Form(props: Props) {
  const { kind = '', danger, barred = false, close = 'Close', trouble, onAct, onClose } = props;
  const ownForm = useRef<HTMLFormElement>(null);
  const ownAction = useAction();
  const { form = ownForm, action = ownAction } = props;

  useFocus(form);
  return (
    <form
      ref={form}
      class={`form ${kind}`}
      onSubmit={(e) => {
        e.preventDefault();
        void action.run(() => onAct(new FormData(form.current!)));
      }}
      onInput={props.onInput}
      onKeyDown={(e) => e.key === 'Escape' && onClose()}
    >
      {props.children}
      <div class="acts">
        <button class={`btn main ${danger ? 'danger' : ''}`} disabled={action.busy || barred}>
          {props.act}
        </button>
        <button type="button" class="btn" onClick={() => onClose()}>
          {close}
        </button>
        {props.onCancel && (
          <button type="button" class="btn" onClick={props.onCancel}>
            Cancel it
          </button>
        )}
        {props.said !== undefined && <span role="status">{props.said}</span>}
      </div>
      {trouble ? trouble(action.error) : <Trouble error={action.error} />}
      {props.after}
    </form>
  );
}
