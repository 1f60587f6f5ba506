/** The members of the open room. Its owner can invite and remove users. */
import { useEffect, useState } from 'react';
import { Action, Avatar } from './controls';

interface Props {
  readonly room: string;
  readonly user: string;
  readonly online: readonly string[];
}

interface List {
  readonly owner?: string;
  readonly members: readonly string[];
  /** The number of members, if the room has too many to list. */
  readonly unlisted?: number;
  readonly error?: string;
}

export function Members({ room, user, online }: Props) {
  const [{ owner, members, unlisted, error }, setList] = useState<List>({ members: [] });
  const [removals, setRemovals] = useState(0);
  // A new member opens the room at once, so an unknown user who is online means that the list has changed.
  const hasNewMember = members.length > 0 && online.some((name) => !members.includes(name));

  // biome-ignore lint/correctness/useExhaustiveDependencies: a new member or a removal reloads the list.
  useEffect(() => {
    let isCurrent = true;
    fetch(`/members?room=${room}`)
      .then((response) => (response.ok ? response.json() : Promise.reject()))
      .catch(() => ({ members: [], error: 'The members could not be loaded. Open the list again.' }))
      .then((list) => isCurrent && setList(list));
    return () => {
      isCurrent = false;
    };
  }, [room, hasNewMember, removals]);

  const askForUser = { fields: { room }, input: { name: 'member' } };
  const removal = (member: string) => ({ path: '/remove-member', fields: { room, member } });
  return (
    <section className="members" aria-label="Members">
      <p className="error" role="alert">
        {error}
      </p>
      {unlisted && <small>The room has {unlisted} members. These are online:</small>}
      <ul>
        {(unlisted ? online : members).map((member) => (
          <li key={member} className="row">
            <Avatar user={member} />
            <span className="grow line">
              {member}{' '}
              <small>
                {[member === owner && 'owner', online.includes(member) && 'online'].filter(Boolean).join(', ')}
              </small>
            </span>
            {user === owner && member !== user && (
              <Action
                label="Remove"
                title={`Remove ${member}?`}
                onDone={() => setRemovals(removals + 1)}
                {...removal(member)}
              />
            )}
          </li>
        ))}
      </ul>
      <div className="row">
        {user === owner && (
          <>
            <Action label="Invite a user" title="User to invite" path="/invite" {...askForUser} />
            <Action label="Uninvite" title="User whose invitation to withdraw" path="/uninvite" {...askForUser} />
            {unlisted && <Action label="Remove a user" title="User to remove" path="/remove-member" {...askForUser} />}
          </>
        )}
        <Action label="Leave the room" title={`Leave ${room}?`} {...removal(user)} />
      </div>
    </section>
  );
}
