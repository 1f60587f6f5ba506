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

export class Chat {
  constructor(lumesh, tokenOptions) {
    this.lumesh = lumesh;
    this.tokenOptions = tokenOptions;
  }

  /** The map `rooms:USER` has the value `member` or `removed` for each room. */
  async roomsOf(user) {
    const { entries } = await this.lumesh.map.get(`rooms:${user}`);
    return entries.filter(({ data }) => data === 'member').map(({ key }) => key);
  }

  async tokenFor(user) {
    const rooms = await this.roomsOf(user);
    const token = await signToken({ ...this.tokenOptions, user, claims: { rooms } });
    // A removal during the first read may have revoked the user's tokens before this one was signed.
    const current = await this.roomsOf(user);
    if (rooms.some((room) => !current.includes(room))) throw new Refusal(409, 'Your rooms have changed. Try again.');
    return { token, user, rooms };
  }

  /** The first user owns the lobby. A user who was removed from it stays out. */
  async joinLobby(user) {
    await this.lumesh.map.set('owners', 'lobby', user, { only: 'new' });
    await this.lumesh.map.set(`rooms:${user}`, 'lobby', 'member', { only: 'new' });
  }

  async createRoom(user, room) {
    await this.lumesh.map.set('owners', room, user, { only: 'new' });
    await this.setMember(user, room, user, true);
  }

  async setMember(user, room, member, isMember) {
    const [owner] = (await this.lumesh.map.get('owners', { key: room })).entries;
    if (owner?.data !== user) throw new Refusal(403, `You do not own the room ${room}.`);
    await this.lumesh.map.set(`rooms:${member}`, room, isMember ? 'member' : 'removed');
    // The member's devices reconnect with a token that lists their current rooms.
    await this.lumesh.call('tokens.revoke', { user: member });
    if (!isMember)
      await this.lumesh.call('consumers.delete', { channel: `chat:${room}`, consumer: 'read', user: member });
  }

  async channelFor(user, room) {
    if (!(await this.roomsOf(user)).includes(room)) throw new Refusal(403, `You are not a member of ${room}.`);
    return `chat:${room}`;
  }

  async send(user, room, text) {
    if (!text) throw new Refusal(400, 'The message is empty.');
    await this.lumesh.publish(await this.channelFor(user, room), { user, text });
  }

  /** Replaces the message at an offset. An empty text deletes it. */
  async revise(user, room, offset, text) {
    if (!Number.isSafeInteger(offset) || offset < 1) throw new Refusal(400, 'The offset must be a positive integer.');
    const channel = await this.channelFor(user, room);
    const changed = new Refusal(409, 'The message has already been edited or deleted.');
    const [old] = (await this.lumesh.history(channel, { before: String(offset + 1), limit: 1 })).messages;
    if (!old?.position.endsWith(`:${offset}`)) throw changed;
    const { user: author, id = offset } = old.json();
    if (author !== user) throw new Refusal(403, 'You can change only your own messages.');
    // If two devices change a message at once, the key lets only one succeed, so that one version remains.
    const options = { erases: [old.position], idempotencyKey: `revise-${old.position}` };
    if ((await this.lumesh.publish(channel, { user, text, id }, options)).duplicate) throw changed;
  }
}
