/* SPDX-License-Identifier: MIT
 *
 * The state of a change that the user requested: busy while it runs, then its error, if any.
 * If its form is gone by then, the frame shows the error. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { asProblem, type Problem } from '../api/http.ts';
import { reportFailure } from './work.ts';

export interface Action {
  busy: boolean;
  error: Problem | undefined;
  run: (what: () => Promise<void>) => Promise<void>;
  clear: () => void;
}

export function useAction(): Action {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<Problem | undefined>();
  const isOpen = useRef(true);

  async function run(what: () => Promise<void>): Promise<void> {
    setBusy(true);
    setError(undefined);
    try {
      await what();
    } catch (e) {
      (isOpen.current ? setError : reportFailure)(asProblem(e));
    } finally {
      setBusy(false);
    }
  }

  useEffect(() => () => void (isOpen.current = false), []);
  return { busy, error, run, clear: () => setError(undefined) };
}
