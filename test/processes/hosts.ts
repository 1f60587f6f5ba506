/** Simulated hosts: one network namespace and address per host, connected by a bridge, with a name server. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { NameServer } from './name-server.js';

/** Returns the reason why network namespaces are unavailable, or null if they work. */
export function noHosts(): string | null {
  if (process.platform !== 'linux') return 'network namespaces are Linux';
  if (process.getuid?.() !== 0) return 'network namespaces need root';
  const name = `lumesh${process.pid}-try`;
  try {
    ip(`netns add ${name}`);
  } catch (error) {
    return refusal(error);
  }
  // In a container, root may be able to create a namespace but not to enter it.
  try {
    inside(name, 'link set lo up');
    return null;
  } catch (error) {
    return refusal(error);
  } finally {
    ip(`netns del ${name}`);
  }
}

function refusal(error: unknown): string {
  const { code, stderr } = error as { code?: string; stderr?: Buffer };
  return code === 'ENOENT' ? 'there is no `ip` (iproute2)' : `ip says: ${String(stderr).trim().split('\n')[0]}`;
}

export class Hosts {
  readonly names = new NameServer();
  /** Namespace and device names are global, so they include the PID to allow concurrent tests. */
  private readonly tag = `lumesh${process.pid}`;
  private readonly net = `10.213.${process.pid % 250}`;
  private readonly made = new Set<string>();

  /** Creates the bridge in its own namespace, where the machine's firewall does not apply. */
  async open(): Promise<void> {
    const hub = this.tag;
    ip(`netns add ${hub}`);
    this.made.add(hub);
    ip(
      `link add ${hub} type veth peer name wan netns ${hub}`,
      `addr add ${this.nameServer}/24 dev ${hub}`,
      `link set ${hub} up`,
    );
    inside(hub, 'link add bridge type bridge', 'link set bridge up', 'link set wan master bridge up');
    await this.names.listen(this.nameServer);
  }

  /** Returns the address of host `i`. Hosts are numbered from 2 to 254. */
  address(i: number): string {
    return `${this.net}.${i}`;
  }

  /** The address of this process as seen from the hosts. */
  get nameServer(): string {
    return this.address(1);
  }

  /** Returns the command prefix that runs a program on host `i`. */
  on(i: number): readonly string[] {
    const host = `${this.tag}-${i}`;
    if (!this.made.has(host)) this.make(host, i);
    return ['ip', 'netns', 'exec', host];
  }

  /** Deletes the namespaces. Their processes must have exited. */
  close(): void {
    this.names.close();
    // The kernel deletes a namespace's devices in the background, and the next test reuses this name.
    if (this.made.has(this.tag)) ip(`link del ${this.tag}`);
    for (const name of this.made) {
      ip(`netns del ${name}`);
      rmSync(`/etc/netns/${name}`, { recursive: true, force: true });
    }
  }

  private make(host: string, i: number): void {
    ip(`netns add ${host}`);
    this.made.add(host);
    inside(this.tag, `link add to${i} type veth peer name eth0 netns ${host}`, `link set to${i} master bridge up`);
    inside(host, `addr add ${this.address(i)}/24 dev eth0`, 'link set eth0 up', 'link set lo up');
    mkdirSync(`/etc/netns/${host}`, { recursive: true });
    const options = 'options timeout:1 attempts:1';
    writeFileSync(`/etc/netns/${host}/resolv.conf`, `nameserver ${this.nameServer}\n${options}\n`);
  }
}

function ip(...commands: readonly string[]): void {
  execFileSync('ip', ['-batch', '-'], { input: commands.join('\n'), stdio: 'pipe' });
}

function inside(namespace: string, ...commands: readonly string[]): void {
  execFileSync('ip', ['-n', namespace, '-batch', '-'], { input: commands.join('\n'), stdio: 'pipe' });
}
