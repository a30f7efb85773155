/**
 * Runs CLI commands in a server pod through `kubectl exec`, with the datacenter's management token. With external
 * servers, they run in a controller pod, whose environment points to the servers.
 */

import { isAclNotFound } from '#base'
import {
  type ControllerSettings,
  decodeSecretValue,
  hasExternalServers,
  isInstalledAsSecondary,
  isPodReady,
  joinsByInvitation,
  type Lease,
  MIB,
  managementTokenSecretRef,
  type Pod,
  parseQuantity,
  type Secret,
  type SecretKeyRef,
} from '#kubernetes'
import type { ClusterTools, ToolRunOptions } from './cluster-tools.ts'
import type { Finding } from './finding.ts'
import { listObjects } from './mesh-pods.ts'

const EXEC_TIMEOUT_MS = 30_000
/** Path of the server's recovery token, which works when all other tokens fail. */
export const RECOVERY_TOKEN = '/consul/data/recovery.token'

const CONTROLLER_CONTAINER = 'controller'
/** The share of the controller's memory limit that a command's heap may take. */
const HEAP_SHARE = 1 / 4
/** The client's errors API_UNREACHABLE and API_TIMEOUT. */
const NO_CONNECTION = /\b(?:GET|PUT) "https?:[^"]*": /i

type PodWithLimits = Pod & {
  readonly spec?: {
    readonly containers?: readonly {
      readonly name: string
      readonly resources?: { readonly limits?: { readonly memory?: string } }
    }[]
  }
}

/** A Helm release, and the pod in which its commands run. */
export interface ServerExecTarget {
  readonly settings: ControllerSettings
  readonly server: PodWithLimits
}

/** Says why findExecTarget() has found nothing. */
export const missingTargetReason = (settings: ControllerSettings): string =>
  hasExternalServers(settings)
    ? 'no controller pod is running, and commands reach external servers through one'
    : 'no server pod is ready'

/**
 * Picks a ready server pod or, with external servers, a running controller. That need not be ready, because one that
 * the servers refuse never is. A standby is preferred, because it uses less of its memory limit.
 *
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function findExecTarget(
  settings: ControllerSettings,
  tools: ClusterTools,
): Promise<ServerExecTarget | undefined> {
  const list = (component: string) =>
    listObjects<PodWithLimits>(
      tools,
      'pods',
      '--selector',
      `app=consul,component=${component},release=${settings.release}`,
    )
  if (!hasExternalServers(settings)) {
    const server = (await list('server')).find(isPodReady)
    return server && { settings, server }
  }
  const [pods, lease] = await Promise.all([
    list('controller'),
    // The user may lack the right to read it, and the leader will do then.
    tools.get<Lease>(['lease', `${settings.name}-controller`]).catch(() => undefined),
  ])
  const isLeader = ({ metadata }: Pod) => metadata.name === lease?.spec?.holderIdentity
  // The containers of a lost node still count as running, so readiness comes first.
  const [server] = pods
    .filter(
      ({ metadata, status }) =>
        !metadata.deletionTimestamp && status?.containerStatuses?.every(({ state }) => state?.running),
    )
    .sort((a, b) => Number(isPodReady(b)) - Number(isPodReady(a)) || Number(isLeader(a)) - Number(isLeader(b)))
  return server && { settings, server }
}

function runScript(
  script: string,
  token: string,
  { metadata }: Pod,
  container: string,
  tools: ClusterTools,
  streams?: ToolRunOptions,
) {
  // Pass the token on stdin, because other processes on the node can see command-line arguments.
  const shell = ['sh', '-c', `CONSUL_HTTP_TOKEN=$(cat) ${script}${streams ? '' : ' 2>&1 || true'}`]
  const words = ['exec', '--stdin', metadata.name, '--container', container, '--', ...shell]
  return tools.kubectl(words, { input: token, timeoutMs: EXEC_TIMEOUT_MS, ...streams })
}

const lastControllerCommand = new WeakMap<ClusterTools, Promise<unknown>>()

/** At its memory limit the whole container is killed, so commands run one at a time, and with a small heap. */
function runInController(
  command: string,
  token: string,
  pod: PodWithLimits,
  tools: ClusterTools,
  streams?: ToolRunOptions,
): Promise<string> {
  const container = pod.spec?.containers?.find(({ name }) => name === CONTROLLER_CONTAINER)
  const limit = parseQuantity(container?.resources?.limits?.memory)
  const heap = limit ? ` --max-old-space-size=${Math.ceil((limit * HEAP_SHARE) / MIB)}` : ''
  const script = `NODE_OPTIONS="$NODE_OPTIONS --max-semi-space-size=2${heap}" ${command}`
  const run = () => runScript(script, token, pod, CONTROLLER_CONTAINER, tools, streams)
  const output = lastControllerCommand.get(tools)?.then(run, run) ?? run()
  lastControllerCommand.set(tools, output)
  return output
}

/**
 * Runs a command in the target's pod.
 *
 * @param command - a shell command line; must not contain unquoted external input
 * @param outputStart - how the command's output begins on success; by default it is a JSON object
 * @param streams - receive the output instead; a failed command then throws TOOL_FAILED
 * @returns the command's output, or a finding if the command failed
 */
export async function execInServerPod(
  command: string,
  { settings, server }: ServerExecTarget,
  tools: ClusterTools,
  outputStart = '{',
  streams?: ToolRunOptions,
): Promise<string | Finding> {
  const key = managementTokenSecretRef(settings)
  const isExternal = hasExternalServers(settings)
  const token =
    settings.acls.manage || (isExternal && settings.acls.bootstrapToken.secretName !== '')
      ? decodeSecretValue(await tools.get<Secret>(['secret', key.secretName]), key.secretKey)
      : ''
  if (token === undefined)
    return unusableToken(settings, key, `key "${key.secretKey}" not found in Secret "${key.secretName}"`)
  const output = await (isExternal
    ? runInController(command, token, server, tools, streams)
    : runScript(command, token, server, 'consul', tools, streams))
  if (output.startsWith(outputStart)) return output
  // The primary has been replaced: the management token comes from a new primary cluster, which this datacenter does
  // not replicate from.
  if (/is not the (?:one that this datacenter copies|cluster that this datacenter replicates from)/.test(output)) {
    const exec = `kubectl ${tools.flags.join(' ')} exec ${server.metadata.name} --container consul`
    const how = isExternal
      ? 'on a server: hanse federation status -token-file DATA_DIR/recovery.token'
      : `by running: ${exec} -- hanse federation status -token-file ${RECOVERY_TOKEN}`
    const hint = `before deciding how to proceed, inspect the new primary ${how}`
    return { level: 'problem', what: 'federation', text: output.trim(), hint }
  }
  // Handle "ACL not found" separately below: it can mean that the server has not replicated the token yet.
  if (!isAclNotFound(output))
    return isExternal
      ? failureInController(output.trim(), settings)
      : { level: 'problem', what: 'federation', text: output.trim() }
  return unusableToken(settings, key, `the servers do not recognize the token in Secret "${key.secretName}"`)
}

function failureInController(text: string, { servers }: ControllerSettings): Finding {
  if (/heap out of memory/.test(text)) {
    const hint = 'raise controller.resources.limits.memory'
    return {
      level: 'problem',
      what: 'controller',
      text: "the servers' response is too large for the controller's memory limit",
      hint,
    }
  }
  const finding = { level: 'problem', what: 'external servers', text } as const
  if (!NO_CONNECTION.test(text)) return finding
  const hint = `check that the servers are running, that pods can reach their port ${servers.port}, and the values externalServers.hosts, tlsServerName and global.tls.caCert`
  // The CLI's own hint is about a local agent.
  return { ...finding, code: 'EXTERNAL_SERVERS_UNREACHABLE', text: text.split('\n')[0] ?? text, hint }
}

function unusableToken(settings: ControllerSettings, { secretName, secretKey }: SecretKeyRef, text: string): Finding {
  if (joinsByInvitation(settings)) {
    return {
      level: 'problem',
      what: 'ACLs',
      text,
      hint: 'restart the servers, so that they create the token from that Secret',
    }
  }
  const hint = isInstalledAsSecondary(settings)
    ? "copy the token from the primary's federation secret; a new secondary must connect to the primary before it can accept the token"
    : `write a token with the policy "global-management" to key "${secretKey}" of Secret "${secretName}"`
  return { level: 'problem', what: 'ACLs', text, hint }
}
