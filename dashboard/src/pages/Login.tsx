/* SPDX-License-Identifier: MIT */
import { useEffect, useRef, useState } from 'preact/hooks';
import { Mark } from '../components/Icon.tsx';
import { useTitle } from '../components/Head.tsx';
import { Trouble } from '../components/State.tsx';
import { forget } from '../api/poll.ts';
import { callJson, lostSession, Problem, signIn } from '../api/http.ts';
import { useAction } from '../lib/action.ts';
import { useFocus } from '../lib/focus.ts';

interface Ways {
  browser: string[]; // the plugins that sign users in at an issuer
  refusal?: string; // why such a sign-in has just failed
}

/* The logo of kvs, enlarged: each line is the progress of a replica. */
function Art() {
  const lines = Array.from({ length: 36 }, (_, i) => {
    const follower = i % 3;
    const late = i === 22;
    const y = Math.floor(i / 3) * 75 + follower * 10 + 28;
    const end = late ? 250 : follower ? 604 + ((i * 7) % 14) : 628 + ((i * 37) % 60);

    return (
      <path
        key={i}
        d={`M0 ${y}H${end}`}
        stroke={`var(${follower ? '--line-strong' : '--accent-mid'})`}
        stroke-width={follower ? 1 : 3}
        stroke-dasharray={late ? '4 4' : undefined}
      />
    );
  });

  return (
    <div class="art" aria-hidden="true">
      <svg viewBox="0 0 900 900" preserveAspectRatio="xMinYMid slice">
        {lines}
        <path d="M600 0V900" stroke="var(--ink)" stroke-width="1.5" />
      </svg>
    </div>
  );
}

export function Login() {
  const name = useRef<HTMLInputElement>(null);
  const password = useRef<HTMLInputElement>(null);
  const form = useRef<HTMLFormElement>(null);
  const action = useAction();
  const [ways, setWays] = useState<Ways>({ browser: [] });
  const refusal = ways.refusal ? new Problem({ code: 'issuer', detail: ways.refusal }) : undefined;

  useEffect(() => {
    callJson<Ways>('GET', '/session/ways').then(setWays, () => {}); // a password may still work
  }, []);
  useTitle('Sign in');
  useFocus(form);
  return (
    <div class="login">
      <form
        ref={form}
        class="form"
        onSubmit={(e) => {
          e.preventDefault();
          void action.run(async () => {
            forget(); // discards data that another user has loaded
            await signIn(name.current!.value, password.current!.value);
          });
        }}
      >
        <Mark size={40} />
        <h1>Sign in to kvs</h1>
        <label>
          <span>User name</span>
          <input ref={name} autocomplete="username" autocapitalize="none" required />
        </label>
        <label>
          <span>Password or token</span>
          <input ref={password} type="password" autocomplete="current-password" required />
        </label>
        <button class="btn main" disabled={action.busy}>
          Sign in
        </button>
        {ways.browser.map((issuer) => (
          <a key={issuer} class="btn" href={`/session/start?with=${issuer}`}>
            Sign in with {issuer.split('/').pop()}
          </a>
        ))}
        <Trouble error={action.error ?? refusal ?? lostSession.value} />
      </form>
      <Art />
    </div>
  );
}
