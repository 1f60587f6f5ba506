/** A team chat. The browser receives messages from lumesh and sends its own to the backend. */
import { Centrifuge, UnauthorizedError } from 'centrifuge';
import { StrictMode, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { Conversation, post } from './conversation';
import { onNotice, useRoom } from './use-room';

interface Session {
  readonly user: string;
  /** The rooms in the token's claim. */
  readonly rooms: readonly string[];
}

/** The client calls this function to connect, before its token expires, and after its token is revoked. */
async function getToken(onSession: (session: Session) => void): Promise<string> {
  const response = await fetch('/token');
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
  const [isSignedOut, setSignedOut] = useState(false);
  const [client] = useState(() =>
    new Centrifuge(ENDPOINT, { getToken: () => getToken(setSession) }).on('message', onNotice),
  );
  useEffect(() => {
    const onDisconnected = () => setSignedOut(true);
    client.on('disconnected', onDisconnected);
    client.connect();
    return () => {
      client.off('disconnected', onDisconnected);
      client.disconnect();
    };
  }, [client]);
  return isSignedOut ? <SignIn /> : session && <Rooms client={client} {...session} />;
}

function SignIn() {
  return (
    <form method="post" action="/sign-in">
      <h1>Sign in</h1>
      <input name="user" aria-label="Name" placeholder="Name" required /> <button type="submit">Sign in</button>
    </form>
  );
}

function Rooms({ client, user, rooms }: Session & { client: Centrifuge }) {
  const [openRoom, setOpenRoom] = useState('lobby');

  async function createRoom() {
    const room = prompt('Name of the room');
    if (room && (await post('/rooms', { room }))) setOpenRoom(room);
  }

  return (
    <div className="rooms">
      <button type="button" onClick={() => post('/sign-out')}>
        Sign out
      </button>
      <button type="button" onClick={createRoom}>
        New room
      </button>
      {rooms.map((room) => (
        <Room key={room} client={client} user={user} room={room} isOpen={room === openRoom} onOpen={setOpenRoom} />
      ))}
    </div>
  );
}

interface RoomProps {
  readonly client: Centrifuge;
  readonly user: string;
  readonly room: string;
  readonly isOpen: boolean;
  onOpen(room: string): void;
}

function Room({ client, user, room, isOpen, onOpen }: RoomProps) {
  const { subscription, unread } = useRoom(client, `chat:${room}`);
  return (
    <>
      <button type="button" aria-current={isOpen} onClick={() => onOpen(room)}>
        {room} {unread > 0 && <mark>{unread}</mark>}
      </button>
      {isOpen && subscription && <Conversation client={client} subscription={subscription} room={room} user={user} />}
    </>
  );
}

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
