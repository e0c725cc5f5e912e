/* SPDX-License-Identifier: MIT
 *
 * The work whose form has been closed: its progress, and then its end until the user dismisses it. */
import { session } from '../api/http.ts';
import { dismiss, works } from '../lib/work.ts';
import { Trouble } from './State.tsx';

export function Works() {
  const shown = works.value.filter((w) => !w.hasForm && w.user === session.value?.name);

  return (
    <>
      {shown.map((work) => (
        <div key={work} class="warnings work">
          <div>
            <p role="status">
              <b>
                {work.title}{' '}
                {work.isRunning ? 'is running.' : work.error ? 'has failed.' : 'has ended.'}
              </b>{' '}
              {work.said}
            </p>
            <Trouble error={work.error} />
          </div>
          {(work.cancel || !work.isRunning) && (
            <button class="btn bare" onClick={() => (work.cancel ? work.cancel() : dismiss(work))}>
              {work.cancel ? 'Cancel it' : 'Dismiss'}
            </button>
          )}
        </div>
      ))}
    </>
  );
}
