/* SPDX-License-Identifier: MIT
 *
 * Gives a table another name, which may be that of a second table. */
import { refresh } from '../../api/poll.ts';
import { rename } from '../../api/tables.ts';
import type { Table } from '../../api/types.ts';
import { go, href } from '../../lib/route.ts';
import { Form } from '../Form.tsx';

export const NAME_INPUT = {
  class: 'mono',
  pattern: '[a-z][a-z0-9_\\-]{0,63}',
  title: 'Lower-case letters, digits, - and _',
};

export function RenameForm({ table, onDone }: { table: Table; onDone: () => void }) {
  async function run(fields: FormData): Promise<void> {
    const name = String(fields.get('name'));

    await rename(table, name, String(fields.get('keep_as')));
    onDone();
    go(href('tables', { table: name }));
    refresh('/v1/');
  }

  return (
    <Form kind="confirm" act="Rename the table" onAct={run} onClose={onDone}>
      <p>Programs, tokens and the archive's settings find a table by its name.</p>
      <label>
        <span>New name</span>
        <input name="name" required {...NAME_INPUT} />
      </label>
      <label>
        <span>If a table has that name, keep it as</span>
        <input name="keep_as" {...NAME_INPUT} />
      </label>
    </Form>
  );
}
