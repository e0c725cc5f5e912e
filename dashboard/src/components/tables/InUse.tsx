/* SPDX-License-Identifier: MIT */
import type { ComponentChildren } from 'preact';
import type { Table } from '../../api/types.ts';
import { Confirm } from '../Confirm.tsx';

interface Props {
  table: Table;
  act: string;
  replaces?: boolean; // its items are at risk, so the name must be typed
  children: ComponentChildren;
  onAct: () => Promise<void>;
  onKeep: () => void;
}

/* Asks before generated items are written into a table that exists. */
export function InUse({ table, replaces = false, children, ...rest }: Props) {
  const evicts = table.when_full === 'evict';

  return (
    <Confirm name={replaces || evicts ? table.name : ''} keep="Cancel" {...rest}>
      <b>The table {table.name} already exists, and programs may be using it.</b> {children}
      {evicts && ' When the table is full, it evicts its own items to make room.'}
    </Confirm>
  );
}
