/* SPDX-License-Identifier: MIT
 *
 * Text typed into a form is kept when the form is closed by Escape, a click elsewhere or another
 * page, and is there when it opens again. Saving deletes the draft, and so does "Discard them".
 *
 * Only what the user has changed comes back. The other fields show the present values, because
 * their old ones would undo the changes of others. */
import type { RefObject } from 'preact';
import { useMemo } from 'preact/hooks';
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

export function useDraft(name: string, form: RefObject<HTMLFormElement | null>): Draft {
  return useMemo(() => {
    const key = `${session.value?.name} ${name}`;
    const first = drafts.get(key);
    const bases = new Map<string, string>();

    function of(field: string, present = ''): string {
      const base = first?.bases.get(field);
      const isTyped = first && base !== undefined && textOf(first.fields, field) !== base;

      if (!bases.has(field)) {
        bases.set(field, isTyped ? base : present);
      }
      return isTyped ? textOf(first.fields, field) : bases.get(field)!;
    }

    return {
      kept: first !== undefined,
      of,
      whole: (field, present = '') => (first ? textOf(first.fields, field) : present),
      base: (field) => bases.get(field) ?? '',
      isChanged: (field) =>
        bases.has(field) && textOf(new FormData(form.current!), field) !== bases.get(field),
      keep: () => drafts.set(key, { fields: new FormData(form.current!), bases }),
      end: () => drafts.delete(key),
    };
  }, []);
}
