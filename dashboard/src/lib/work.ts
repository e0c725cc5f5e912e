/* SPDX-License-Identifier: MIT
 *
 * Work that the browser does for the user, and that may take long, such as a restore. It goes on when
 * its form is closed. The frame then shows its progress and its end (components/Works.tsx), and the
 * browser asks before it leaves the page. */
import { signal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';
import { asProblem, Problem, session } from '../api/http.ts';

export interface Work {
  user: string | undefined;
  title: string;
  said: string; // its progress, or what it has achieved
  isRunning: boolean;
  hasForm: boolean; // which shows it
  error?: Problem;
  cancel?: () => void;
}

export const works = signal<Work[]>([]);

export const dismiss = (work: Work) => (works.value = works.value.filter((w) => w !== work));

/* For an action of a form that is gone. */
export function reportFailure(error: Problem): void {
  const title = 'What you began in a form that is now closed';
  const user = session.value?.name;

  works.value = [
    ...works.value,
    { user, title, said: '', isRunning: false, hasForm: false, error },
  ];
}

/* Shows the progress. It throws if the user has cancelled the work. */
export type Say = (text: string) => void;

export interface Worker {
  said: string;
  cancel?: () => void; // while work is running that can be cancelled
  /* `task` returns what it has achieved; '' is not worth a notice. A failure is thrown only while the
   * form is open. Returns whether it still is. */
  run: (
    title: string,
    task: (say: Say) => Promise<string>,
    mayCancel?: boolean,
  ) => Promise<boolean>;
}

export function useWorker(): Worker {
  const [said, setSaid] = useState('');
  const [cancel, setCancel] = useState<() => void>();
  const own = useRef<Work>(undefined);
  const isOpen = useRef(true);

  function update(work: Work, change: Partial<Work>): void {
    Object.assign(work, change);
    works.value = [...works.value];
    setSaid(work.said);
    setCancel(() => work.cancel);
  }

  async function run(title: string, task: (say: Say) => Promise<string>, mayCancel = false) {
    const work: Work = {
      user: session.value?.name,
      title,
      said: '',
      isRunning: true,
      hasForm: isOpen.current,
    };
    let isCancelled = false;

    own.current = work;
    works.value = [...works.value, work];
    update(work, { cancel: mayCancel ? () => (isCancelled = true) : undefined });
    try {
      work.said = await task((text) => {
        if (isCancelled) {
          throw new Problem({ code: 'canceled', detail: 'You have cancelled it' });
        }
        update(work, { said: text });
      });
    } catch (e) {
      Object.assign(work, { said: '', error: asProblem(e) });
    }
    update(work, { isRunning: false, cancel: undefined });
    if (work.hasForm || !(work.said || work.error)) {
      dismiss(work);
    }
    if (work.hasForm && work.error) {
      throw work.error;
    }
    return isOpen.current;
  }

  useEffect(
    () => () => {
      isOpen.current = false;
      if (own.current?.isRunning) {
        update(own.current, { hasForm: false });
      }
    },
    [],
  );
  return { said, cancel, run };
}

export function guardRunningWork(): void {
  addEventListener('beforeunload', (e) => {
    if (works.value.some((work) => work.isRunning)) {
      e.preventDefault();
    }
  });
}
