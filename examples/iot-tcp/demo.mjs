/** One device sends readings over TCP, a second receives a command, and a third is rejected for a wrong key. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { COMMAND, decoder, ERROR, hello, reading, STORED, WELCOME } from './frames.mjs';

class Device {
  #frames = [];
  #waiting = null;

  constructor(socket) {
    this.socket = socket;
    socket.on(
      'data',
      decoder((type, body) => this.#frames.push({ type, body }) && this.#match()),
    );
    socket.on('close', () => this.#waiting?.reject(new Error('closed')));
  }

  static async open(address) {
    const [host, port] = address.split(':');
    const device = new Device(connect(Number(port), host));
    await once(device.socket, 'connect');
    return device;
  }

  /** Resolves with the body of the next frame of this type. */
  next(type) {
    return new Promise((resolve, reject) => {
      this.#waiting = { type, resolve, reject };
      this.#match();
    });
  }

  #match() {
    const index = this.#frames.findIndex(({ type }) => type === this.#waiting?.type);
    if (index < 0) return;
    this.#waiting.resolve(this.#frames.splice(index, 1)[0].body);
    this.#waiting = null;
  }
}

export async function demo({ clients, backend }, print) {
  const meter = await Device.open(clients);
  meter.socket.write(hello('meter-1'));
  await meter.next(WELCOME);
  print('meter-1: welcome');
  // Send several frames in one write and split one frame across two. The protocol script reassembles them.
  const third = reading(3, 17, 22.5);
  meter.socket.write(Buffer.concat([reading(1, 17, 21.5), reading(2, 17, 22), third.subarray(0, 6)]));
  meter.socket.write(third.subarray(6));
  for (let i = 1; i <= 3; i++) print(`meter-1: reading ${(await meter.next(STORED)).readUInt32BE(0)} is stored`);
  meter.socket.write(reading(4, 17, Number.NaN));
  print(`meter-1: a NaN reading is rejected: ${await meter.next(ERROR)}`);

  const valve = await Device.open(clients);
  valve.socket.write(hello('valve-7'));
  await valve.next(WELCOME);
  const command = async (device, text) => {
    const body = JSON.stringify({ device, command: text });
    const { delivered } = await (await fetch(`${backend}/commands`, { method: 'POST', body })).json();
    print(`backend: "${text}" to ${device} ${delivered ? 'was delivered' : 'was not delivered'}`);
  };
  await command('valve-7', 'close');
  print(`valve-7: got ${await valve.next(COMMAND)}`);
  await command('valve-8', 'close');

  const intruder = await Device.open(clients);
  intruder.socket.write(hello('meter-2', 'a wrong secret'));
  print(`meter-2: rejected: ${await intruder.next(ERROR)}`);

  let stored = [];
  while (stored.length < 3) stored = await (await fetch(`${backend}/readings?device=meter-1`)).json();
  print(`backend: stored ${stored.map(({ value }) => value).join(', ')} for meter-1`);
  for (const { socket } of [meter, valve, intruder]) socket.destroy();
}
