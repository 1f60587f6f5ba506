/** The chat's rules for room membership and for changing messages. lumesh stores all of its data. */
import { signToken } from 'lumesh-client';

/** An error that the user has caused, with its HTTP status. */
export class Refusal extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export function checkName(name) {
  if (!/^[\w-]{1,32}$/.test(name ?? '')) throw new Refusal(400, 'A name has 1 to 32 letters, digits, "_" or "-".');
  return name;
}

/** Keeps one user from filling another's list of invitations. */
const MAX_INVITATIONS_PER_SENDER = 3;
const MAX_LISTED_MEMBERS = 200;

const readPositionOf = (user, room) => ({ channel: `chat:${room}`, consumer: 'read', user });

/** Returns an error handler that explains the `maxKeys` limit of a map in lumesh.yaml. */
const ifFull = (message) => (error) => {
  throw error.code === 'map_full' ? new Refusal(409, message) : error;
};

export class Chat {
  constructor(lumesh, tokenOptions) {
    this.lumesh = lumesh;
    this.tokenOptions = tokenOptions;
  }

  /** The map `rooms:USER` has the value `member` for each room, and `removing` until a removal is complete. */
  async roomsOf(user) {
    const { entries } = await this.lumesh.map.get(`rooms:${user}`);
    return entries
      .filter(({ data }) => data === 'member')
      .map(({ key }) => key)
      .sort();
  }

  async tokenFor(user) {
    const rooms = await this.roomsOf(user);
    const token = await signToken({ ...this.tokenOptions, user, claims: { rooms } });
    // A removal during the first read may have revoked the user's tokens before this one was signed.
    const current = await this.roomsOf(user);
    if (rooms.some((room) => !current.includes(room))) throw new Refusal(409, 'Your rooms have changed. Try again.');
    return { token, user, rooms };
  }

  async read(map, key) {
    return (await this.lumesh.map.get(map, { key })).entries[0]?.data;
  }

  /** The map `owners` has the rooms that were created with release 0.8.0 of this example. */
  async ownerOf(room) {
    return (await this.read('owners', room)) ?? (await this.read(`room:${room}`, 'owner'));
  }

  async checkOwner(user, room) {
    if ((await this.ownerOf(room)) !== user) throw new Refusal(403, `Another user owns the room ${room}.`);
  }

  /** The first user owns the lobby. A user who was removed from it stays out. */
  async joinLobby(user) {
    await this.lumesh.map.set('room:lobby', 'owner', user, { only: 'new' });
    if (!(await this.read(`rooms:${user}`, 'lobby'))) await this.join(user, 'lobby');
  }

  /** Rooms from earlier releases of this example have no list of members, so each sign-in adds the user to the lists. */
  async signIn(user) {
    await this.joinLobby(user);
    await Promise.all((await this.roomsOf(user)).map((room) => this.listMember(user, room)));
  }

  /** The map `members:ROOM` is only for display. Access depends on `rooms:USER` alone. */
  async listMember(user, room) {
    await this.lumesh.map.set(`members:${room}`, user, 'member', { only: 'new' });
  }

  /** Only a member may see who else is in a room. */
  async membersOf(user, room) {
    await this.channelFor(user, room);
    const owner = await this.ownerOf(room);
    // The lobby contains every user, and no request may read a map of that size. A limit of 0 only counts the keys.
    const { keys } = await this.lumesh.map.get(`members:${room}`, { limit: 0 });
    if (keys > MAX_LISTED_MEMBERS) return { owner, members: [], unlisted: keys };
    const { entries } = await this.lumesh.map.get(`members:${room}`);
    return { owner, members: entries.map(({ key }) => key).sort() };
  }

  async createRoom(user, room) {
    await this.lumesh.map.set(`room:${room}`, 'owner', user, { only: 'new' });
    await this.checkOwner(user, room);
    await this.join(user, room);
    await this.renewTokens(user);
  }

  /** The read position comes first, so that a new member has no unread messages. */
  async join(user, room) {
    await this.lumesh.call('consumers.create', { ...readPositionOf(user, room), start: 'new' });
    await this.lumesh.map
      .set(`rooms:${user}`, room, 'member')
      .catch(ifFull('You are in too many rooms. Leave one first.'));
    await this.listMember(user, room);
  }

  /** The user's devices reconnect with a token that lists the current rooms. No other user may be able to repeat this. */
  async renewTokens(user) {
    await this.lumesh.call('tokens.revoke', { user });
  }

  /** An invitation affects neither the token nor the connections of its recipient. */
  async invite(user, room, member) {
    await this.checkOwner(user, room);
    if ((await this.roomsOf(member)).includes(room)) throw new Refusal(409, `${member} is already a member.`);
    const tooMany = `${member} has too many open invitations.`;
    const { entries } = await this.lumesh.map.get(`invitations:${member}`);
    if (entries.filter((entry) => entry.json().from === user).length >= MAX_INVITATIONS_PER_SENDER)
      throw new Refusal(409, tooMany);
    await this.lumesh.map.set(`invitations:${member}`, room, { from: user }, { only: 'new' }).catch(ifFull(tooMany));
  }

  async uninvite(user, room, member) {
    await this.checkOwner(user, room);
    await this.dropInvitation(member, room);
  }

  async accept(user, room) {
    if (!(await this.read(`invitations:${user}`, room))) throw new Refusal(403, `You are not invited to ${room}.`);
    await this.join(user, room);
    await this.renewTokens(user);
    await this.dropInvitation(user, room);
  }

  async dropInvitation(user, room) {
    await this.lumesh.map.remove(`invitations:${user}`, room);
  }

  /** Removes a member or withdraws an invitation. If a step fails, calling it again completes the removal. */
  async removeMember(user, room, member) {
    if (member !== user) await this.checkOwner(user, room);
    await this.dropInvitation(member, room);
    await this.endMembership(member, room);
    await this.lumesh.map.remove(`members:${room}`, member);
  }

  async endMembership(member, room) {
    const rooms = `rooms:${member}`;
    if (!['member', 'removing'].includes(await this.read(rooms, room))) return;
    await this.lumesh.map.set(rooms, room, 'removing');
    await this.renewTokens(member);
    await this.lumesh.call('consumers.delete', readPositionOf(member, room));
    if (room === 'lobby') await this.lumesh.map.set(rooms, room, 'removed');
    else await this.lumesh.map.remove(rooms, room);
  }

  async channelFor(user, room) {
    if (!(await this.roomsOf(user)).includes(room)) throw new Refusal(403, `You are not a member of ${room}.`);
    return `chat:${room}`;
  }

  /** `key` is the same in each attempt to send a message. */
  async send(user, room, text, key) {
    if (!text) throw new Refusal(400, 'The message is empty.');
    const channel = await this.channelFor(user, room);
    const options = { idempotencyKey: key ? `send:${user}:${checkName(key)}` : undefined };
    const { position } = await this.lumesh.publish(channel, { user, text, at: Date.now() }, options);
    // A user's own message is not unread. It has been sent even if this call fails.
    await this.lumesh.call('consumers.ack', { ...readPositionOf(user, room), position }).catch(console.warn);
  }

  /** Replaces the message at an offset. An empty text deletes it. */
  async revise(user, room, offset, text) {
    if (!Number.isSafeInteger(offset) || offset < 1) throw new Refusal(400, 'The offset must be a positive integer.');
    const channel = await this.channelFor(user, room);
    const changed = new Refusal(409, 'The message has already been edited or deleted.');
    const [old] = (await this.lumesh.history(channel, { before: String(offset + 1), limit: 1 })).messages;
    if (!old?.position.endsWith(`:${offset}`)) throw changed;
    const { user: author, at, id = offset } = old.json();
    if (author !== user) throw new Refusal(403, 'You can change only your own messages.');
    // If two devices change a message at once, the key lets only one succeed, so that one version remains.
    const options = { erases: [old.position], edit: text !== '', idempotencyKey: `revise-${old.position}` };
    if ((await this.lumesh.publish(channel, { user, text, at, id }, options)).duplicate) throw changed;
  }
}
