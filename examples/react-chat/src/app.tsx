/** A chat room. The browser receives messages from lumesh and sends its own to the backend. */
import { Centrifuge, UnauthorizedError } from 'centrifuge';
import { type FormEvent, StrictMode, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { useChannel } from './use-channel';

interface ChatMessage {
  readonly user: string;
  readonly text: string;
}

/** The client calls this function to connect, before its token expires, and after its token is revoked. */
async function getToken(): Promise<string> {
  const response = await fetch('/token');
  // UnauthorizedError stops the client. After any other error, it tries again.
  if (response.status === 401) throw new UnauthorizedError('signed out');
  if (!response.ok) throw new Error(`cannot get a token: status ${response.status}`);
  return response.text();
}

const client = new Centrifuge(`${location.origin.replace('http', 'ws')}/connection/websocket`, { getToken });

function App() {
  const [isSignedOut, setSignedOut] = useState(false);
  useEffect(() => {
    const onDisconnected = () => setSignedOut(true);
    client.on('disconnected', onDisconnected);
    client.connect();
    return () => {
      client.off('disconnected', onDisconnected);
      client.disconnect();
    };
  }, []);
  return isSignedOut ? <SignIn /> : <Room />;
}

function SignIn() {
  return (
    <form method="post" action="/sign-in">
      <h1>Sign in</h1>
      <input name="user" aria-label="Name" placeholder="Name" required /> <button type="submit">Sign in</button>
    </form>
  );
}

function Room() {
  const { state, messages, users } = useChannel<ChatMessage>(client, 'chat:lobby');
  const [text, setText] = useState('');
  const [hasFailed, setFailed] = useState(false);

  async function send(event: FormEvent) {
    event.preventDefault();
    const response = await fetch('/messages', { method: 'POST', body: new URLSearchParams({ text }) }).catch(
      () => null,
    );
    setFailed(!response?.ok);
    if (response?.ok) setText((current) => (current === text ? '' : current));
  }

  return (
    <main>
      <h1>Lobby</h1>
      <output>{state === 'subscribed' ? `Online: ${users.join(', ')}` : 'Connecting…'}</output>
      <ul>
        {messages.map(({ offset, data }) => (
          <li key={offset}>
            <b>{data.user}:</b> {data.text}
          </li>
        ))}
      </ul>
      <form onSubmit={send}>
        <input aria-label="Message" value={text} onChange={(event) => setText(event.target.value)} required />{' '}
        <button type="submit">Send</button>{' '}
        <button type="button" onClick={() => fetch('/sign-out', { method: 'POST' })}>
          Sign out
        </button>
      </form>
      {hasFailed && <p role="alert">The message was not sent. Try again.</p>}
    </main>
  );
}

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
