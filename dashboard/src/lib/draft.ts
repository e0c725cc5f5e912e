/* SPDX-License-Identifier: MIT
 *
 * Text typed into a form is kept when the form is closed by Escape, a click elsewhere or another
 * page, and is there when it opens again. Saving deletes the draft, and so does "Discard them".
 *
 * Only what the user has changed comes back. The other fields show the present values, because
 * their old ones would undo the changes of others. A named field that the form does not ask for comes
 * back by itself, so that a form never returns in part. */
import type { RefObject } from 'preact';
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { session } from '../api/http.ts';

interface Stored {
  fields: FormData;
  bases: Map<string, string>;
}

const drafts = new Map<string, Stored>(); // by user and form

export interface Draft {
  kept: boolean; // there was a draft when the form opened
  /* The initial value of a field: what the user has typed, or else `present`. */
  of: (field: string, present?: string) => string;
  /* The same for fields that belong together, which come back even if they are unchanged. */
  whole: (field: string, present?: string) => string;
  /* What a field had before the user changed it. */
  base: (field: string) => string;
  isChanged: (field: string) => boolean;
  keep: () => void; // after each change
  end: () => void;
}

const textOf = (fields: FormData, field: string) => String(fields.get(field) ?? '');

/* Sets a field as if the user had done so. Radio buttons choose views, which the form keeps itself. */
function putBack(field: HTMLInputElement, fields: FormData): void {
  const value = fields.get(field.name);

  if (field.type === 'checkbox') {
    field.checked = value !== null;
  } else if (value instanceof File && value.name !== '') {
    const chosen = new DataTransfer();

    chosen.items.add(value);
    field.files = chosen.files;
  } else if (typeof value === 'string' && field.type !== 'radio') {
    field.value = value;
  } else {
    return;
  }
  field.dispatchEvent(new Event('change'));
}

export function useDraft(name: string, form: RefObject<HTMLFormElement | null>): Draft {
  const key = `${session.value?.name} ${name}`;
  const first = useMemo(() => drafts.get(key), []);
  const asked = useMemo(() => new Set<string>(), []);

  useLayoutEffect(() => {
    for (const field of form.current!.querySelectorAll<HTMLInputElement>('[name]')) {
      if (first && !asked.has(field.name)) {
        putBack(field, first.fields);
      }
    }
  }, []);
  return useMemo(() => {
    const bases = new Map<string, string>();

    function of(field: string, present = ''): string {
      const base = first?.bases.get(field);
      const isTyped = first && base !== undefined && textOf(first.fields, field) !== base;

      asked.add(field);
      if (!bases.has(field)) {
        bases.set(field, isTyped ? base : present);
      }
      return isTyped ? textOf(first.fields, field) : bases.get(field)!;
    }

    return {
      kept: first !== undefined,
      of,
      whole: (field, present = '') => {
        asked.add(field);
        return first ? textOf(first.fields, field) : present;
      },
      base: (field) => bases.get(field) ?? '',
      isChanged: (field) =>
        bases.has(field) && textOf(new FormData(form.current!), field) !== bases.get(field),
      keep: () => drafts.set(key, { fields: new FormData(form.current!), bases }),
      end: () => drafts.delete(key),
    };
  }, []);
}
