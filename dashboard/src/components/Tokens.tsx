/* SPDX-License-Identifier: MIT
 *
 * API tokens of the cluster, with which programs authenticate. A new one is shown once. */
import { useSignal } from '@preact/signals';
import { callJson } from '../api/http.ts';
import { refresh, usePoll } from '../api/poll.ts';
import type { Token, Tokens as List } from '../api/types.ts';
import { may } from '../lib/access.ts';
import { useAsSeen, useFirst } from '../lib/asSeen.ts';
import { apiDuration, optionalSizeOf } from '../lib/fields.ts';
import { count, moment } from '../lib/format.ts';
import { requireTokens } from '../lib/advice.ts';
import { Command } from './Command.tsx';
import { DeletableRow } from './DeletableRow.tsx';
import { Form } from './Form.tsx';
import { Icon } from './Icon.tsx';
import { RoleChoice } from './RoleChoice.tsx';
import { Loaded } from './State.tsx';

const PATH = '/v1/tokens';

interface NewProps {
  onMade: (token: Token) => void;
  onClose: () => void;
}

const RateField = ({ rate }: { rate?: number | null }) => (
  <label>
    <span>Requests per second on each server</span>
    <input
      name="rate"
      inputMode="numeric"
      placeholder="unlimited"
      defaultValue={rate ? count(rate) : ''}
    />
  </label>
);

const rateOf = (fields: FormData) => optionalSizeOf(fields, 'rate', 'the rate');

const findToken = async (name: string) =>
  (await callJson<List>('GET', PATH)).tokens.find((t) => t.name === name);

function Limit({ token, onClose }: { token: Token; onClose: () => void }) {
  const seen = useFirst(token);
  const asSeen = useAsSeen();

  return (
    <Form
      kind="table-form"
      act={`Set the limit of ${token.name}`}
      onAct={async (fields) => {
        const rate = rateOf(fields) ?? null;
        const facts = (t?: Token) => ({ 'The limit': t?.rate ? count(t.rate) : '' });

        asSeen(facts(seen), facts(await findToken(token.name)));
        await callJson('PATCH', `${PATH}/${token.name}`, { json: { rate } });
        refresh(PATH);
        onClose();
      }}
      onClose={onClose}
    >
      <RateField rate={seen.rate} />
    </Form>
  );
}

/* People type a space after a comma, and the API takes none. */
const tight = (list: string) => list.trim().replaceAll(/\s*,\s*/g, ',');

function NewToken({ onMade, onClose }: NewProps) {
  return (
    <Form
      kind="table-form"
      act="Create token"
      onAct={async (fields) => {
        const given = [...fields]
          .filter(([, value]) => value !== '')
          .map(([name, value]) => [
            name,
            (name === 'expires' ? apiDuration : tight)(value as string),
          ]);
        const json = { ...Object.fromEntries(given), rate: rateOf(fields) };

        onMade(await callJson<Token>('POST', PATH, { json }));
        refresh(PATH);
      }}
      onClose={onClose}
    >
      <label>
        <span>Name, for example that of the program or person</span>
        <input name="name" autocomplete="off" autocapitalize="none" maxLength={63} required />
      </label>
      <RoleChoice />
      <label>
        <span>Only these tables</span>
        <input
          name="tables"
          autocomplete="off"
          autocapitalize="none"
          placeholder="orders-*,items"
        />
      </label>
      <label>
        <span>Deny these Redis commands</span>
        <input name="deny" autocomplete="off" autocapitalize="none" placeholder="flushdb,keys" />
      </label>
      <label>
        <span>Only these Redis channels</span>
        <input name="channels" autocomplete="off" autocapitalize="none" placeholder="shop:*,news" />
      </label>
      <label>
        <span>Expires after</span>
        <input name="expires" autocomplete="off" placeholder="90d" />
      </label>
      <RateField />
    </Form>
  );
}

function Rows({ tokens, onLimit }: { tokens: Token[]; onLimit: (name: string) => void }) {
  return (
    <table>
      <thead>
        <tr>
          <th>Token</th>
          <th>Role</th>
          <th>Tables</th>
          <th>Created</th>
          <th>Expires</th>
          <th>Rate limit</th>
          <th />
        </tr>
      </thead>
      <tbody>
        {tokens.map(({ name, role, tables, deny, channels, created, expires_at: end, rate }) => (
          <DeletableRow
            key={name}
            kind="token"
            entry={{ name, role, created }}
            list={PATH}
            columns={7}
            warning="Programs and people that use it lose access immediately."
          >
            <td data-l="Role">{role}</td>
            <td data-l="Tables">
              {tables === '*' ? 'all' : tables}
              {deny && `; denies ${deny.replaceAll(',', ', ')}`}
              {channels && `; channels ${channels.replaceAll(',', ', ')}`}
            </td>
            <td data-l="Created">{created}</td>
            <td data-l="Expires">
              {end === null ? 'never' : end <= Date.now() ? `expired ${moment(end)}` : moment(end)}
            </td>
            <td data-l="Rate limit">
              <button
                class="btn bare"
                title={`Change the limit of ${name}`}
                onClick={() => onLimit(name)}
              >
                {rate ? `${count(rate)}/s` : 'none'}
                <Icon name="edit" label={`change for ${name}`} />
              </button>
            </td>
          </DeletableRow>
        ))}
      </tbody>
    </table>
  );
}

export function Tokens() {
  const answer = usePoll<List>(PATH, 0);
  const adding = useSignal(false);
  const made = useSignal<Token | undefined>(undefined);
  const limiting = useSignal('');
  const limited = answer.data?.tokens.find((t) => t.name === limiting.value);

  return (
    <section>
      <Loaded answer={answer}>
        {({ required, tokens }) =>
          required ? (
            <>
              <div class="head">
                <h2>API tokens</h2>
                <p>
                  Programs use these tokens to authenticate, and people sign in here with the name
                  and the token. They are valid on all servers. Tokens in a server's own token file
                  are valid only on that server, and are not listed here.
                </p>
                {!adding.value && may('admin', '', '=') && (
                  <div class="acts">
                    <button class="btn" onClick={() => (adding.value = true)}>
                      New token
                    </button>
                  </div>
                )}
              </div>
              {adding.value && (
                <NewToken
                  onMade={(token) => {
                    made.value = token;
                    adding.value = false;
                  }}
                  onClose={() => (adding.value = false)}
                />
              )}
              {made.value && (
                <Command title={`The token ${made.value.name}`} text={made.value.token!}>
                  Copy it now. It is not shown again.
                </Command>
              )}
              {limited && (
                <Limit key={limited.name} token={limited} onClose={() => (limiting.value = '')} />
              )}
              {tokens.length > 0 && (
                <Rows tokens={tokens} onLimit={(name) => (limiting.value = name)} />
              )}
            </>
          ) : (
            <Command title="Requests need no token" text={requireTokens()}>
              Anyone who can reach the cluster has full access. To use API tokens, first make all
              servers require them. On each server:
            </Command>
          )
        }
      </Loaded>
    </section>
  );
}
