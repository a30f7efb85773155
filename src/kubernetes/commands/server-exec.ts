/**
 * Runs CLI commands in a server pod through `kubectl exec`, with the datacenter's management token.
 */
import { managementTokenSecretRef } from '../api/object-names.ts'
import { decodeSecretValue, type Pod, type Secret } from '../api/resources.ts'
import {
  type ControllerSettings,
  isInstalledAsSecondary,
  joinsByInvitation,
  type SecretKeyRef,
} from '../controller/settings.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'

const EXEC_TIMEOUT_MS = 30_000
/** Path of the server's recovery token, which works when all other tokens fail. */
export const RECOVERY_TOKEN = '/consul/data/recovery.token'

/** A Helm release and one of its ready server pods. */
export interface ServerExecTarget {
  readonly settings: ControllerSettings
  readonly server: Pod
}

/**
 * Runs a command in a server pod.
 *
 * @param command - a shell command line; must not contain unquoted external input
 * @param outputStart - how the command's output begins on success; by default it is a JSON object
 * @returns the command's output, or a finding if the command failed
 */
export async function execInServerPod(
  command: string,
  { settings, server }: ServerExecTarget,
  tools: ClusterTools,
  outputStart = '{',
): Promise<string | Finding> {
  const key = managementTokenSecretRef(settings)
  const token = settings.acls.manage
    ? decodeSecretValue(await tools.get<Secret>(['secret', key.secretName]), key.secretKey)
    : ''
  if (token === undefined)
    return unusableToken(settings, key, `key "${key.secretKey}" not found in Secret "${key.secretName}"`)
  // Pass the token on stdin, because other processes on the node can see command-line arguments.
  const script = `CONSUL_HTTP_TOKEN=$(cat) ${command} 2>&1 || true`
  const words = ['exec', '--stdin', server.metadata.name, '--container', 'consul', '--', 'sh', '-c', script]
  const output = await tools.kubectl(words, { input: token, timeoutMs: EXEC_TIMEOUT_MS })
  if (output.startsWith(outputStart)) return output
  // The primary has been replaced: the management token comes from a new primary cluster, which this datacenter does
  // not replicate from.
  if (/is not the (?:one that this datacenter copies|cluster that this datacenter replicates from)/.test(output)) {
    const exec = `kubectl ${tools.flags.join(' ')} exec ${server.metadata.name} --container consul`
    const hint = `before deciding how to proceed, inspect the new primary by running: ${exec} -- hanse federation status -token-file ${RECOVERY_TOKEN}`
    return { level: 'problem', what: 'federation', text: output.trim(), hint }
  }
  // Handle "ACL not found" separately below: it can mean that the server has not replicated the token yet.
  if (!/ACL not found/.test(output)) return { level: 'problem', what: 'federation', text: output.trim() }
  return unusableToken(settings, key, `the servers do not recognize the token in Secret "${key.secretName}"`)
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
