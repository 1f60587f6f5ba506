/**
 * Variables that Kubernetes makes of Services and Docker of links. Their names begin with the Service's or the alias', so those of
 * something called lumesh look like settings. Only what has exactly one of their shapes, in name and value, is told apart; all else
 * is a setting, perhaps a mistyped one. Source: Kubernetes' "Discovering services" (pkg/kubelet/envvars/envvars.go), Docker's
 * "Legacy container links".
 */

const HOST = /^[^\s/]+$/;
const NUMBER = /^[0-9]{1,5}$/;
const ADDRESS = /^(tcp|udp|sctp):\/\/[^\s/]+:[0-9]{1,5}$/;
const PROTOCOL = /^(tcp|udp|sctp)$/;
/** Docker: who links, and as what. */
const LINK = /^\/[^/\s]+\/[^/\s]+$/;

/** Ends of names, and what then stands in the variable. */
const SHAPES: readonly (readonly [RegExp, RegExp])[] = [
  [/_SERVICE_HOST$/, HOST],
  [/_SERVICE_PORT(_[A-Z0-9_]+)?$/, NUMBER],
  [/_PORT$/, ADDRESS],
  [/_PORT_[0-9]+_(TCP|UDP|SCTP)$/, ADDRESS],
  [/_PORT_[0-9]+_(TCP|UDP|SCTP)_PROTO$/, PROTOCOL],
  [/_PORT_[0-9]+_(TCP|UDP|SCTP)_PORT$/, NUMBER],
  [/_PORT_[0-9]+_(TCP|UDP|SCTP)_ADDR$/, HOST],
  // Docker, for a range of ports.
  [/(_PORT|_PORT_[0-9]+_(TCP|UDP|SCTP))_(START|END)$/, ADDRESS],
  [/_PORT_[0-9]+_(TCP|UDP|SCTP)_PORT_(START|END)$/, NUMBER],
  [/_NAME$/, LINK],
];

/** Whether a variable is one of a Service or a link; `env` has the others, which tell whose variables a link passes on (`LUMESH_ENV_…`). */
export function isLinkVariable(
  name: string,
  value: string,
  env: Readonly<Record<string, string | undefined>>,
): boolean {
  if (SHAPES.some(([end, content]) => end.test(name) && content.test(value))) return true;
  const passedOn = name.indexOf('_ENV_');
  return passedOn > 0 && LINK.test(env[`${name.slice(0, passedOn)}_NAME`] ?? '');
}
