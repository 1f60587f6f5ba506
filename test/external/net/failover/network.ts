/**
 * A network of hosts with the addresses and ports of the manual. Each host is a network namespace. The process that creates them
 * has its own namespace too, which contains the bridge and the clients, so no packet reaches the machine's real network.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import type { Test } from 'tap';
import { Running } from '../../../cli/running.js';

export const CLIENT_ADDRESS = '10.0.9.1';

/** Options of `unshare`. With its own PID namespace, a program leaves no process behind, however it ends. */
export const ISOLATED = [
  ...(process.getuid?.() === 0 ? [] : ['--user', '--map-root-user']),
  ...['--net', '--pid', '--fork', '--kill-child', '--mount-proc'],
];

const PROBE = `ip link add name hub type bridge && nft 'add table ip probe' && nsenter --target 1 --net true`;

export const withoutNamespaces = (): string | false =>
  spawnSync('unshare', [...ISOLATED, 'sh', '-c', PROBE]).status !== 0 &&
  'unshare, nsenter, ip or nft is missing, or cannot set up a network namespace';

const ip = (...commands: string[]) => execFileSync('ip', ['-batch', '-'], { input: commands.join('\n') });

export function openNetwork(): void {
  if (process.pid !== 1) throw new Error(`start this program with: unshare ${ISOLATED.join(' ')}`);
  // A bridge without a fixed MAC address changes it whenever a host is added.
  const bridge = 'link add name hub address 02:00:00:00:00:01 type bridge';
  ip('link set lo up', bridge, `addr add ${CLIENT_ADDRESS}/16 dev hub`, 'link set hub up');
}

export class Host {
  private constructor(
    private readonly t: Test,
    readonly address: string,
    /** The options of `nsenter` that enter the namespace. */
    private readonly enter: readonly string[],
  ) {}

  static async create(t: Test, address: string): Promise<Host> {
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo && exec sleep infinity']);
    t.teardown(() => holder.kill());
    await once(holder.stdout, 'data');
    const port = `to${holder.pid}`;
    ip(`link add name ${port} type veth peer name eth0 netns ${holder.pid}`, `link set ${port} master hub up`);
    const host = new Host(t, address, ['--target', String(holder.pid), '--net']);
    host.run(['ip', '-batch', '-'], `addr add ${address}/16 dev eth0\nlink set eth0 up\nlink set lo up`);
    return host;
  }

  /** Starts a program, which is killed when the test ends. */
  start(command: readonly string[], cwd: string, env = {}): Running {
    const child = spawn('nsenter', [...this.enter, ...command], { cwd, env: { PATH: process.env.PATH, ...env } });
    const running = new Running(child, false);
    this.t.teardown(() => {
      child.kill('SIGKILL');
      return running.ended;
    });
    return running;
  }

  /** Drops all packets between this host and a subnet, without telling the sender. */
  dropPackets(subnet: string): void {
    const rules = `table ip fault {
      chain input { type filter hook input priority 0; iif eth0 ip saddr ${subnet} drop; }
      chain output { type filter hook output priority 0; oif eth0 ip daddr ${subnet} drop; }
    }`;
    this.run(['nft', '-f', '-'], rules);
  }

  restoreNetwork(): void {
    this.run(['nft', 'delete table ip fault']);
  }

  private run(command: readonly string[], input = ''): void {
    execFileSync('nsenter', [...this.enter, ...command], { input });
  }
}
