/* SPDX-License-Identifier: MIT
 *
 * For users of the keyboard: the focus moves to what opens, and back when it closes. */
import type { RefObject } from 'preact';
import { useEffect } from 'preact/hooks';

/* The first field, or else the last button, which only closes the form. */
function start(form: HTMLElement): HTMLElement | undefined {
  return (
    form.querySelector<HTMLElement>('input:not([type=hidden]), textarea, select') ??
    [...form.querySelectorAll<HTMLElement>('button')].at(-1)
  );
}

export function useFocus(form: RefObject<HTMLElement | null>): void {
  useEffect(() => {
    const before = document.activeElement;

    /* On a busy machine, the user may already have chosen another field. */
    if (!form.current!.contains(before)) {
      start(form.current!)?.focus();
    }
    return () => {
      /* Return the focus, unless the user has moved it. If the previous element is gone, the page
       * itself gets it. */
      setTimeout(() => {
        if (document.activeElement === document.body) {
          const there = before?.isConnected && before !== document.body;
          const back = there ? before : document.querySelector('main');

          (back as HTMLElement | null)?.focus({ preventScroll: true });
        }
      });
    };
  }, []);
}
