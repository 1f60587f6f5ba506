/** The user's open invitations, which are the keys of a map. */
import type { Centrifuge } from 'centrifuge';
import { type FormEvent, useEffect, useState } from 'react';
import { usePost } from './controls';

interface Props {
  readonly client: Centrifuge;
  readonly user: string;
  onJoin(room: string): void;
}

export function Invitations({ client, user, onJoin }: Props) {
  const [entries, setEntries] = useState<readonly { key: string; data: { from: string } }[]>([]);

  useEffect(() => {
    const map = client.newMapSubscription(`invitations:${user}`);
    map.on('sync', ({ entries }) => setEntries(entries));
    map.on('update', (entry) =>
      setEntries((known) => known.filter(({ key }) => key !== entry.key).concat(entry.removed ? [] : entry)),
    );
    map.subscribe();
    return () => client.removeSubscription(client.getSubscription(map.channel));
  }, [client, user]);

  return entries.map(({ key, data }) => <Invitation key={key} room={key} from={data.from} onJoin={onJoin} />);
}

function Invitation({ room, from, onJoin }: Pick<Props, 'onJoin'> & { room: string; from: string }) {
  const { post, isBusy, alert } = usePost();

  async function join(event: FormEvent) {
    event.preventDefault();
    if (await post('/accept', { room })) onJoin(room);
  }

  return (
    <form className="invitation" onSubmit={join}>
      <p>
        {from} invited you to <b>{room}</b>.
      </p>
      {alert}
      <div className="row">
        <button type="submit" className="grow" disabled={isBusy}>
          Join
        </button>
        <button type="button" className="grow" onClick={() => post('/decline', { room })}>
          Decline
        </button>
      </div>
    </form>
  );
}
