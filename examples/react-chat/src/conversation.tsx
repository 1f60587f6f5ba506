/** The open room: its messages, the users who are online, and the forms that call the backend. */
import type { Centrifuge, Subscription } from 'centrifuge';
import { type FormEvent, useEffect, useState, useSyncExternalStore } from 'react';
import { type Message, useMessages } from './use-messages';
import { useOnline } from './use-online';
import { request } from './use-room';

/** Calls the backend, and returns false after showing an error. */
export async function post(path: string, fields: Record<string, string> = {}): Promise<boolean> {
  const response = await fetch(path, { method: 'POST', body: new URLSearchParams(fields) }).catch(() => null);
  if (!response?.ok) alert((await response?.text()) || 'The request failed. Try again.');
  return response?.ok ?? false;
}

function onVisibilityChange(listener: () => void) {
  document.addEventListener('visibilitychange', listener);
  return () => document.removeEventListener('visibilitychange', listener);
}

interface Props {
  readonly client: Centrifuge;
  readonly subscription: Subscription;
  readonly room: string;
  readonly user: string;
}

export function Conversation({ client, subscription, room, user }: Props) {
  const { messages, lastOffset, loadEarlier } = useMessages(subscription);
  const online = useOnline(client, `online:${room}`);
  const isHidden = useSyncExternalStore(onVisibilityChange, () => document.hidden);
  const [text, setText] = useState('');

  useEffect(() => {
    if (isHidden || lastOffset === 0) return;
    return request(subscription, () => client.rpc('lumesh.ack', { channel: subscription.channel, offset: lastOffset }));
  }, [client, subscription, lastOffset, isHidden]);

  async function send(event: FormEvent) {
    event.preventDefault();
    if (await post('/messages', { room, text })) setText((current) => (current === text ? '' : current));
  }

  function changeMember(path: string) {
    const member = prompt('Name of the user');
    if (member) post(path, { room, member });
  }

  return (
    <main>
      <header>
        <h1>{room}</h1>
        <button type="button" onClick={() => changeMember('/add-member')}>
          Add member
        </button>{' '}
        <button type="button" onClick={() => changeMember('/remove-member')}>
          Remove member
        </button>
        <output>{online ? `Online: ${online.join(', ')}` : 'Connecting…'}</output>
      </header>
      <section>
        <ul>
          {messages.map((message) => (
            <Item key={message.id} room={room} message={message} isOwn={message.user === user} />
          ))}
        </ul>
        {loadEarlier && (
          <button type="button" onClick={loadEarlier}>
            Show earlier
          </button>
        )}
      </section>
      <form onSubmit={send}>
        <input aria-label="Message" value={text} onChange={(event) => setText(event.target.value)} required />
        <button type="submit">Send</button>
      </form>
    </main>
  );
}

function Item({ room, message, isOwn }: { room: string; message: Message; isOwn: boolean }) {
  const { id, offset, user, text } = message;
  const revise = (revised: string | null) =>
    revised !== null && post('/revise', { room, offset: String(offset), text: revised });
  return (
    <li>
      <span>
        <b>{user}:</b> {text}
        {offset !== id && <i>{text ? ' (edited)' : '(deleted)'}</i>}
      </span>
      {isOwn && text && (
        <>
          <button type="button" onClick={() => revise(prompt('New text', text))}>
            Edit
          </button>
          <button type="button" onClick={() => revise('')}>
            Delete
          </button>
        </>
      )}
    </li>
  );
}
