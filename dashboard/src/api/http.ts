/* SPDX-License-Identifier: MIT
 *
 * All requests to the server are sent here, and every failure becomes a Problem. The server accepts
 * changes only with the header KVS-Dashboard, which pages of other sites cannot set. */
import { signal } from '@preact/signals';
import { parseExact } from '../lib/items/json.ts';
import type { Session } from './types.ts';

const TIMEOUT_MS = 20_000;
const LONG_MS = 5 * 60_000;

export interface ProblemBody {
  status?: number;
  code?: string;
  detail?: string;
  instance?: string;
  retryable?: boolean;
  retry_after_ms?: number;
  outcome?: string;
  reason?: string;
  needs?: string; // the role that the request lacks
}

export class Problem extends Error {
  readonly status: number; // 0: no answer at all
  readonly code: string;
  readonly request: string;
  readonly retryAfterMs: number;
  readonly outcome: string;
  readonly reason: string; // which condition failed

  constructor(body: ProblemBody, request = '') {
    super(
      body.needs && body.needs !== 'peer'
        ? `This needs the role ${body.needs}. Ask an administrator for it.`
        : (body.detail ?? 'The server gave no reason.'),
    );
    this.status = body.status ?? 0;
    this.code = body.code ?? 'unknown';
    this.request = request || (body.instance ?? '');
    this.retryAfterMs = body.retry_after_ms ?? 0;
    this.outcome = body.outcome ?? '';
    this.reason = body.reason ?? '';
  }
}

/* Whatever was thrown, without the name of its class. */
export const asProblem = (e: unknown): Problem =>
  e instanceof Problem
    ? e
    : new Problem({ code: 'page', detail: e instanceof Error ? e.message : String(e) });

/* undefined: not known yet; null: signed out. */
export const session = signal<Session | null | undefined>(undefined);

/* Why a server did not know the session, unless it has simply ended. */
export const lostSession = signal<Problem | undefined>(undefined);

/* Those of the last change that had any, until the user closes them. */
export const warnings = signal<string[]>([]);

export interface Options {
  signal?: AbortSignal; // ends the request early
  json?: unknown;
  body?: BodyInit;
  headers?: Record<string, string>;
  long?: boolean; // the request may take minutes
  exact?: boolean; // large integers in the response become BigInt
}

async function problemOf(answer: Response): Promise<Problem> {
  const seconds = Number(answer.headers.get('Retry-After')) || 0; // a proxy may send a date
  let body: ProblemBody = {};

  if (answer.headers.get('Content-Type')?.includes('json')) {
    body = ((await answer.json().catch(() => null)) as ProblemBody | null) ?? {};
  }
  return new Problem(
    {
      detail: `The server responded with ${answer.status} and gave no reason.`,
      retry_after_ms: seconds * 1000,
      ...body,
      status: answer.status,
    },
    answer.headers.get('KVS-Request-Id') ?? '',
  );
}

export async function call(method: string, path: string, options: Options = {}): Promise<Response> {
  const headers: Record<string, string> = { ...options.headers };
  const timeout = AbortSignal.timeout(options.long ? LONG_MS : TIMEOUT_MS);
  let answer: Response;

  if (method !== 'GET') {
    headers['KVS-Dashboard'] = '1';
  }
  if (options.json !== undefined) {
    headers['Content-Type'] = 'application/json';
  }
  try {
    const head = await fetch(path, {
      method,
      headers,
      body: options.json === undefined ? options.body : JSON.stringify(options.json),
      signal: options.signal ? AbortSignal.any([timeout, options.signal]) : timeout,
    });
    const content = await head.blob(); // read here, because the connection may still fail

    answer = new Response(content.size > 0 ? content : null, head);
  } catch (e) {
    const late = e instanceof Error && e.name === 'TimeoutError';

    throw new Problem({
      code: late ? 'timeout' : 'no_answer',
      detail: late
        ? 'The cluster did not respond in time. It may be overloaded, or a server is not responding.'
        : 'The dashboard server is not responding. Check that it is running and that this machine is online.',
      outcome: method === 'GET' ? '' : 'unknown',
    });
  }
  if (answer.ok || answer.status === 304) {
    return answer;
  }
  const problem = await problemOf(answer);

  if (answer.headers.get('KVS-Session') === 'foreign') {
    lostSession.value = problem;
  }
  if (answer.status === 401 && path !== '/session') {
    session.value = null;
  }
  throw problem;
}

export async function callJson<T>(method: string, path: string, options?: Options): Promise<T> {
  const answer = await call(method, path, options);
  const parse = options?.exact ? parseExact : JSON.parse;
  const data = (answer.status === 204 ? undefined : parse(await answer.text())) as
    { warnings?: string[] } | undefined;
  const listed = Array.isArray(data?.warnings) ? data.warnings : undefined;

  if (method !== 'GET' && !path.includes('dry_run=true') && listed) {
    warnings.value = listed;
  }
  return data as T;
}

interface Caller extends Pick<Session, 'role' | 'grants'> {
  tables: string;
  deny?: string;
  channels?: string;
}

/* A token has no grants, so its rights are written as one. */
const grantsOf = ({ grants, role, tables, deny, channels }: Caller) =>
  grants ?? [`${role} ${tables} ${deny ? 'deny=' : channels ? 'channels=' : ''}`];

/* If the cluster does not say what a guest may do, the pages offer all that the role allows. */
async function withRights(user: Session): Promise<Session> {
  const asked = user.guest && callJson<Caller>('GET', '/v1/whoami').then(grantsOf);

  return asked ? { ...user, grants: await asked.catch(() => undefined) } : user;
}

export async function resume(): Promise<void> {
  try {
    session.value = await withRights(await callJson<Session>('GET', '/session'));
  } catch (e) {
    if (!(e instanceof Problem) || e.status !== 401) {
      throw e;
    }
    session.value = null;
  }
}

export async function signIn(name: string, password: string): Promise<void> {
  const user = await callJson<Session>('POST', '/session', { json: { name, password } });

  session.value = await withRights(user);
  lostSession.value = undefined;
}

export async function signOut(): Promise<void> {
  await call('DELETE', '/session');
  warnings.value = [];
  session.value = null;
}
