/** A team chat. The browser receives messages from lumesh and sends its own to the backend. */
import {
  Centrifuge,
  type DisconnectedContext,
  disconnectedCodes,
  type Subscription,
  UnauthorizedError,
} from 'centrifuge';
import { type FormEvent, type ReactNode, StrictMode, useEffect, useState } from 'react';
import { createPortal } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { Action, Avatar, usePost } from './controls';
import { Conversation } from './conversation';
import { Invitations } from './invitations';
import { onNotice, useRoom } from './use-room';

interface Session {
  readonly user: string;
  /** The rooms in the token's claim. */
  readonly rooms: readonly string[];
}

/** The client calls this function to connect, before its token expires, and after its token is revoked. */
async function getToken(onSession: (session: Session) => void): Promise<string> {
  const response = await fetch('/token', { signal: AbortSignal.timeout(15_000) });
  // UnauthorizedError stops the client. After any other error, it tries again.
  if (response.status === 401) throw new UnauthorizedError('signed out');
  if (!response.ok) throw new Error(`cannot get a token: status ${response.status}`);
  const { token, ...session } = await response.json();
  onSession(session);
  return token;
}

const ENDPOINT = `${location.origin.replace('http', 'ws')}/connection/websocket`;

function App() {
  const [session, setSession] = useState<Session | null>(null);
  /** Set if the client has stopped reconnecting. */
  const [end, setEnd] = useState<DisconnectedContext | null>(null);
  const [client] = useState(() =>
    new Centrifuge(ENDPOINT, { name: 'react-chat', getToken: () => getToken(setSession) }).on('message', onNotice),
  );
  useEffect(() => {
    client.on('disconnected', setEnd);
    client.connect();
    return () => {
      client.off('disconnected', setEnd);
      client.disconnect();
    };
  }, [client]);
  if (end === null) return session ? <Rooms client={client} {...session} /> : <p className="page">Connecting…</p>;
  return (
    <div className="page">{end.code === disconnectedCodes.unauthorized ? <SignIn /> : <Disconnected {...end} />}</div>
  );
}

function SignIn() {
  const { post, isBusy, alert } = usePost();

  async function signIn(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    if (await post('/sign-in', { user: String(new FormData(event.currentTarget).get('user')) })) location.reload();
  }

  return (
    <form className="card" onSubmit={signIn}>
      <h1>Sign in to Team chat</h1>
      <input name="user" aria-label="Name" placeholder="Any name" autoCapitalize="none" required />
      {alert}
      <button type="submit" disabled={isBusy}>
        Sign in
      </button>
    </form>
  );
}

const CONNECTION_LIMIT = 3504;

function Disconnected({ code, reason }: DisconnectedContext) {
  return (
    <form className="card" action="/">
      <h1>Disconnected</h1>
      <p>{code === CONNECTION_LIMIT ? 'The chat is open in too many tabs. Close one of them.' : reason}</p>
      <button type="submit">Reconnect</button>
    </form>
  );
}

function Rooms({ client, user, rooms }: Session & { client: Centrifuge }) {
  const [openRoom, setOpenRoom] = useState('lobby');
  const [main, setMain] = useState<HTMLElement | null>(null);
  const isOpen = rooms.includes(openRoom);
  const conversation = (subscription: Subscription) =>
    main &&
    createPortal(
      <Conversation
        client={client}
        subscription={subscription}
        room={openRoom}
        user={user}
        onClose={() => setOpenRoom('')}
      />,
      main,
    );

  return (
    <div className="app" data-open={isOpen}>
      <aside className="sidebar">
        <div className="row">
          <h1 className="brand grow">Team chat</h1>
          <Action
            label="New room"
            title="Name of the room"
            path="/rooms"
            input={{ name: 'room' }}
            onDone={({ room }) => setOpenRoom(room)}
          />
        </div>
        <nav className="grow">
          {rooms.map((room) => (
            <Room
              key={room}
              client={client}
              room={room}
              onOpen={setOpenRoom}
              conversation={room === openRoom ? conversation : null}
            />
          ))}
          <Invitations client={client} user={user} onJoin={setOpenRoom} />
        </nav>
        <div className="row">
          <Avatar user={user} />
          <span className="grow line">{user}</span>
          <Action label="Sign out" title="Sign out?" path="/sign-out" />
        </div>
      </aside>
      <main ref={setMain}>{!isOpen && <p className="hint">Choose a room.</p>}</main>
    </div>
  );
}

interface RoomProps {
  readonly client: Centrifuge;
  readonly room: string;
  /** Renders the messages, which use the same subscription as the badge. It is null unless the room is open. */
  readonly conversation: ((subscription: Subscription) => ReactNode) | null;
  onOpen(room: string): void;
}

function Room({ client, room, conversation, onOpen }: RoomProps) {
  const { subscription, badge } = useRoom(client, `chat:${room}`);
  return (
    <>
      <button type="button" className="room row" aria-current={conversation !== null} onClick={() => onOpen(room)}>
        <span className="grow line">{room}</span>
        {badge > 0 && <mark>{badge > 99 ? '99+' : badge}</mark>}
      </button>
      {subscription && conversation?.(subscription)}
    </>
  );
}

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
