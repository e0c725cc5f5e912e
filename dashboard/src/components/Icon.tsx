/* SPDX-License-Identifier: MIT */
import type { JSX } from 'preact';
import type { Severity } from '../api/types.ts';

const SHAPES: Record<string, JSX.Element> = {
  good: (
    <>
      <circle cx="8" cy="8" r="7" fill="currentColor" />
      <path d="m4.8 8.2 2.2 2.2 4.2-4.6" fill="none" stroke="var(--ground)" stroke-width="1.7" />
    </>
  ),
  info: <circle cx="8" cy="8" r="3" fill="currentColor" />,
  vote: <path d="m8 2 6 6-6 6-6-6z" fill="currentColor" />,
  chevron: <path d="m6 3.5 4.5 4.5L6 12.5" fill="none" stroke="currentColor" stroke-width="1.5" />,
  warn: (
    <>
      <path d="M8 1.5 15 14H1z" fill="currentColor" />
      <path d="M8 6v4M8 11.2v1.3" stroke="var(--ground)" stroke-width="1.6" />
    </>
  ),
  bad: (
    <>
      <path d="M5 1h6l4 4v6l-4 4H5l-4-4V5z" fill="currentColor" />
      <path d="m5.3 5.3 5.4 5.4m0-5.4-5.4 5.4" stroke="var(--ground)" stroke-width="1.7" />
    </>
  ),
  copy: (
    <path
      d="M5.5 5.5h8v8h-8zM10.5 5V2.5h-8v8H5"
      fill="none"
      stroke="currentColor"
      stroke-width="1.3"
    />
  ),
  edit: (
    <path
      d="m3 13 .7-3L11 2.7l2.3 2.3L6 12.3zM9.5 4.2l2.3 2.3"
      fill="none"
      stroke="currentColor"
      stroke-width="1.3"
    />
  ),
  bin: (
    <path
      d="M2.5 4.5h11M6 4V2.5h4V4M4 4.5l.6 9h6.8l.6-9"
      fill="none"
      stroke="currentColor"
      stroke-width="1.3"
    />
  ),
  theme: (
    <>
      <circle cx="8" cy="8" r="5.5" fill="none" stroke="currentColor" stroke-width="1.4" />
      <path d="M8 2.5a5.5 5.5 0 0 1 0 11z" fill="currentColor" />
    </>
  ),
  lines: <path d="M2 4.5h12M2 8h12M2 11.5h12" stroke="currentColor" stroke-width="1.4" />,
};

/* A status needs a shape and a word. If there is no text next to the icon, pass the word as
 * `label`. */
export function Icon({ name, label }: { name: Severity | keyof typeof SHAPES; label?: string }) {
  const hidden = label ? { role: 'img' as const, 'aria-label': label } : { 'aria-hidden': true };

  return (
    <svg class={`icon ${name}`} viewBox="0 0 16 16" {...hidden}>
      {SHAPES[name]}
    </svg>
  );
}

/* The state of something that can be healthy. */
export function Health({ severity, label }: { severity: Severity | 'unknown'; label?: string }) {
  const names = { info: 'good', unknown: 'info', warn: 'warn', bad: 'bad' };

  return <Icon name={names[severity]} label={label} />;
}

export function Mark({ size }: { size: number }) {
  return (
    <svg width={size} height={size} viewBox="0 0 24 24" aria-hidden="true">
      <path d="M2 6h18M2 12h11M2 18h15" stroke="var(--accent)" stroke-width="4" />
      <path d="M13 1v22" stroke="var(--ink)" stroke-width="2" />
    </svg>
  );
}
