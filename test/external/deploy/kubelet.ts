/**
 * Emulates a kubelet as a pod's process sees it: environment variables, volumes, a read-only image, an unprivileged
 * user, a network namespace and probes. The seccomp profile and resource limits are not emulated.
 *
 * Based on the behavior of Kubernetes' pkg/kubelet/kubelet_pods.go (makeEnvironmentVariables),
 * pkg/volume/util/atomic_writer.go and pkg/volume/volume_linux.go.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { chmodSync, chownSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import { parseAllDocuments } from 'yaml';
import { childrenOf, Running } from '../../cli/running.js';
import type { Hosts } from '../../processes/hosts.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { Volume } from '../../support/volume.js';
import { type ServicePort, serviceVariables } from './service-variables.js';

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url));
/** The installation of the Node.js that runs the tests. It stands in for the image's, and need not be under /usr. */
const NODE_PREFIX = dirname(dirname(process.execPath));

/** The fields of a pod spec that the emulation uses. */
export interface PodSpec {
  enableServiceLinks?: boolean;
  securityContext: { runAsUser: number; runAsGroup: number; fsGroup: number };
  readonly containers: readonly Container[];
  readonly volumes: readonly VolumeSpec[];
}
interface Container {
  args: readonly string[];
  readonly env: readonly { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
  readonly ports: readonly { name: string; containerPort: number }[];
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
  readonly [probe: `${string}Probe`]:
    | { readonly httpGet: { readonly path: string; readonly port: string }; readonly timeoutSeconds?: number }
    | { readonly exec: { readonly command: readonly string[] } };
}
interface VolumeSpec {
  readonly name: string;
  readonly configMap?: { readonly name: string };
  readonly secret?: { readonly secretName: string; readonly defaultMode: number };
}
type Files = Readonly<Record<string, string>>;
interface Manifested {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data: Files;
  readonly stringData: Files;
  readonly spec: { readonly clusterIP?: string; readonly ports: ServicePort[]; readonly template: { spec: PodSpec } };
}

/** Replaces every sample secret of the manifest. */
export const SECRET = 'a-secret-that-only-tests-use';

/** Parses the manifest as Kubernetes does: as YAML 1.1, in which 0440 is octal. */
export function manifest(): readonly Manifested[] {
  const text = readFileSync(join(REPOSITORY, 'deploy/kubernetes/lumesh.yaml'), 'utf8').replaceAll('change-me', SECRET);
  return parseAllDocuments(text, { version: '1.1' }).map((document) => document.toJS() as Manifested);
}

/** Returns the files, environment and entry point of the Dockerfile's final stage. */
function image(): { copied: string; env: Record<string, string>; entrypoint: readonly string[] } {
  const text =
    readFileSync(join(REPOSITORY, 'Dockerfile'), 'utf8')
      .split(/^FROM /m)
      .at(-1) ?? '';
  const copies = [...text.matchAll(/^COPY (?:--from=\S+ )?(\S+) \.\/(\S*)$/gm)];
  const paths = copies.map(([, from, to]) => to || basename(from));
  return {
    copied: paths.map((path) => `${join(REPOSITORY, path)}:/app/${path}`).join(' '),
    env: Object.fromEntries([...text.matchAll(/^ENV (\w+)=(.*)$/gm)].map(([, name, value]) => [name, value])),
    entrypoint: JSON.parse(/^ENTRYPOINT (.*)$/m.exec(text)?.[1] ?? '[]') as string[],
  };
}

export class Pod {
  readonly name: string;
  readonly ip: string;
  private readonly spec: PodSpec;
  private readonly container: Container;
  private readonly folder: string;
  private readonly volumes = new Map<string, Volume>();
  private running: Running | null = null;

  /** Creates pod `ordinal` of the StatefulSet. `change` modifies the spec, as a cluster or an operator might. */
  constructor(
    private readonly t: Test,
    private readonly hosts: Hosts,
    private readonly ordinal: number,
    private readonly objects = manifest(),
    change: (spec: PodSpec) => void = () => {},
  ) {
    const set = this.find('StatefulSet', 'lumesh');
    this.name = `${set.metadata.name}-${ordinal}`;
    this.ip = hosts.address(10 + ordinal);
    this.spec = structuredClone(set.spec.template.spec);
    change(this.spec);
    [this.container] = this.spec.containers;
    this.folder = temporaryDirectory(t);
    mkdirSync(join(this.folder, 'root'));
  }

  start(): Running {
    const { copied, env, entrypoint } = image();
    const { runAsUser, runAsGroup, fsGroup } = this.spec.securityContext;
    const variables = Object.entries({ ...env, ...this.variables() }).map(([name, value]) => `${name}=${value}`);
    const line = [
      ...this.hosts.on(10 + this.ordinal),
      ...[
        'unshare',
        '--mount',
        '--pid',
        '--fork',
        '--kill-child',
        'sh',
        join(REPOSITORY, 'test/external/deploy/image.sh'),
      ],
      ...variables,
      ...entrypoint,
      ...this.container.args,
    ];
    const child = spawn(line[0], line.slice(1), {
      env: {
        PATH: process.env.PATH,
        ROOT: join(this.folder, 'root'),
        COPIED: `${NODE_PREFIX}:${NODE_PREFIX} ${copied}`,
        MOUNTED: this.mounted(),
        USER_ID: `${runAsUser}`,
        GROUP_ID: `${runAsGroup}`,
        GROUPS_TOO: `${fsGroup}`,
      },
    });
    const running = new Running(child, false);
    this.running = running;
    // Kill PID 1 of the namespace, because it can outlive its parent outside the namespace.
    this.t.teardown(async () => {
      this.signal('SIGKILL');
      await running.ended;
    });
    return running;
  }

  /** Runs one of the manifest's probes once and returns whether it succeeded. */
  async probe(name: 'startup' | 'readiness' | 'liveness'): Promise<boolean> {
    const probe = this.container[`${name}Probe`];
    if ('exec' in probe) return this.exec(probe.exec.command);
    const { path, port } = probe.httpGet;
    const number = this.container.ports.find((one) => one.name === port)?.containerPort;
    const headers = { 'user-agent': 'kube-probe/1.31', accept: '*/*', connection: 'close' };
    const signal = AbortSignal.timeout((probe.timeoutSeconds ?? 1) * 1000);
    try {
      const { status } = await fetch(`http://${this.ip}:${number}${path}`, { headers, signal });
      return status >= 200 && status < 400;
    } catch {
      return false;
    }
  }

  /** Runs a command in the container, and returns whether it succeeded. */
  exec(command: readonly string[]): boolean {
    const [pid] = childrenOf((this.running as Running).child);
    const user = `--setuid=${this.spec.securityContext.runAsUser}`;
    const args = [`--target=${pid}`, '--mount', '--pid', '--root', '--wd', user, ...command];
    return spawnSync('nsenter', args, { env: this.variables() }).status === 0;
  }

  /** Waits until the probe succeeds. Throws if the container exits first. */
  async passes(name: 'startup' | 'readiness' | 'liveness'): Promise<void> {
    const running = this.running as Running;
    await until(() => {
      if (running.isOver) throw new Error(`${this.name} ended:\n${running.output}`);
      return this.probe(name);
    }, `the ${name} probe of ${this.name}`);
  }

  /** Connects or disconnects the pod's network interface. */
  setNetwork(state: 'up' | 'down'): void {
    const [command, ...args] = this.hosts.on(10 + this.ordinal);
    execFileSync(command, [...args, 'ip', 'link', 'set', 'eth0', state]);
  }

  /** Sends SIGTERM, as deleting the pod does. */
  terminate(): void {
    this.signal('SIGTERM');
  }

  /** Sends a signal to the container's first process. */
  signal(signal: NodeJS.Signals): void {
    for (const first of childrenOf((this.running as Running).child)) process.kill(first, signal);
  }

  /** Replaces the contents of a mounted ConfigMap or Secret. */
  update(volume: string, files: Files): void {
    this.volumes.get(volume)?.put(files);
  }

  private mounted(): string {
    for (const { name, configMap, secret } of this.spec.volumes) {
      const files = configMap
        ? this.find('ConfigMap', configMap.name).data
        : this.find('Secret', secret?.secretName ?? '').stringData;
      const own = (path: string): void => {
        chownSync(path, 0, this.spec.securityContext.fsGroup);
        chmodSync(path, (secret?.defaultMode ?? 0o644) | 0o440);
      };
      this.volumes.set(name, new Volume(join(this.folder, 'volumes', name), files, own));
    }
    const { volumeMounts } = this.container;
    return volumeMounts.map(({ name, mountPath }) => `${join(this.folder, 'volumes', name)}:${mountPath}`).join(' ');
  }

  private variables(): Record<string, string> {
    const services = serviceVariables('kubernetes', '10.96.0.1', [{ name: 'https', port: 443 }]);
    if (this.spec.enableServiceLinks !== false) {
      for (const { kind, metadata, spec } of this.objects)
        if (kind === 'Service' && spec.clusterIP !== 'None')
          Object.assign(services, serviceVariables(metadata.name, '10.96.7.1', spec.ports));
    }
    const fields: Files = { 'metadata.name': this.name, 'spec.nodeName': 'machine-1', 'status.podIP': this.ip };
    const own: Record<string, string> = {};
    for (const { name, value = '', valueFrom } of this.container.env) {
      own[name] = valueFrom
        ? fields[valueFrom.fieldRef.fieldPath]
        : value.replace(/\$\((\w+)\)/g, (all, other: string) => own[other] ?? services[other] ?? all);
    }
    return { PATH: `${dirname(process.execPath)}:/usr/bin:/bin`, HOSTNAME: this.name, ...services, ...own };
  }

  private find(kind: string, name: string): Manifested {
    const found = this.objects.find((object) => object.kind === kind && object.metadata.name === name);
    if (found === undefined) throw new Error(`the manifest has no ${kind} ${name}`);
    return found;
  }
}
