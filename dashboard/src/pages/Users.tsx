/* SPDX-License-Identifier: MIT
 *
 * Who may sign in here, and the API tokens of programs. */
import { useSignal } from '@preact/signals';
import { call, session } from '../api/http.ts';
import { refresh, usePoll } from '../api/poll.ts';
import type { Users as List } from '../api/types.ts';
import { kvsd, shellWord } from '../lib/advice.ts';
import { Command } from '../components/Command.tsx';
import { DeletableRow } from '../components/DeletableRow.tsx';
import { Form } from '../components/Form.tsx';
import { Head } from '../components/Head.tsx';
import { RoleChoice } from '../components/RoleChoice.tsx';
import { Loaded } from '../components/State.tsx';
import { Tokens } from '../components/Tokens.tsx';
import { many } from '../lib/format.ts';

function NewUser({ onDone }: { onDone: () => void }) {
  return (
    <Form
      kind="table-form"
      act="Create user"
      onAct={async (fields) => {
        await call('POST', '/users', { json: Object.fromEntries(fields) });
        refresh('/users');
        onDone();
      }}
      onClose={onDone}
    >
      <label>
        <span>User name</span>
        <input name="name" autocomplete="off" autocapitalize="none" maxLength={63} required />
      </label>
      <RoleChoice />
      <label>
        <span>Password, at least 8 characters</span>
        <input name="password" type="password" autocomplete="new-password" minLength={8} required />
      </label>
    </Form>
  );
}

function Rows({ list }: { list: List }) {
  return (
    <table>
      <thead>
        <tr>
          <th>User</th>
          <th>Role</th>
          <th>Created</th>
          <th />
        </tr>
      </thead>
      <tbody>
        {list.users.map(({ name, role, created }) => (
          <DeletableRow
            key={name}
            kind="user"
            entry={{ name, role, created }}
            list="/users"
            columns={4}
            warning="This user is signed out of this dashboard at once."
            fixed={!list.writable || name === session.value?.name}
          >
            <td data-l="Role">{role}</td>
            <td data-l="Created">{created}</td>
          </DeletableRow>
        ))}
      </tbody>
    </table>
  );
}

export function Users() {
  const answer = usePoll<List>(session.value?.guest ? null : '/users', 0);
  const adding = useSignal(false);
  const list = answer.data;

  if (session.value?.guest) {
    return (
      <>
        <Head title="Users" text="To manage the dashboard's own users, sign in as one of them." />
        <Tokens />
      </>
    );
  }
  return (
    <>
      <Head title="Users" text={list && `${many(list.users.length, 'user')} can sign in.`}>
        {list?.writable && !adding.value && (
          <button class="btn" onClick={() => (adding.value = true)}>
            New user
          </button>
        )}
      </Head>
      {adding.value && <NewUser onDone={() => (adding.value = false)} />}
      <Loaded answer={answer}>
        {(data) => (
          <>
            {data.flaw && (
              <p class="warn" role="alert">
                A line of {data.file} is ignored until you correct it: {data.flaw}.
              </p>
            )}
            <Rows list={data} />
            {!data.writable && (
              <Command
                title="How to manage users"
                text={`${kvsd()} user new NAME --role viewer --file ${shellWord(data.file)}`}
              >
                You cannot change users here, because {data.reason}. Change <code>{data.file}</code>{' '}
                on the server, and the same file on every other server that has a dashboard; with
                kvsctl setup, change the file in its folder. A token, below, is simpler: it signs in
                on all servers.
              </Command>
            )}
          </>
        )}
      </Loaded>
      <Tokens />
    </>
  );
}
