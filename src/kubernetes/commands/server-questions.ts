/**
 * Questions that a server answers to whoever manages the cluster: with the token that manages the datacenter, by a command in its pod.
 */
import { secretNames } from '../api/object-names.ts'
import { type Pod, type Secret, secretValue } from '../api/resources.ts'
import { type ControllerSettings, isSecondary, type SecretKey } from '../controller/settings.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'

const ANSWER_MS = 30_000
/** Where a server has a token that opens it when all others fail. */
const RECOVERY_TOKEN = '/consul/data/recovery.token'

/** An installation, and one of its servers that is ready. */
export interface AskedServer {
  readonly settings: ControllerSettings
  readonly server: Pod
}

/**
 * Runs a command in a server.
 *
 * @param command - words for a shell, of which none comes from elsewhere
 * @returns its JSON; what is wrong where there is none
 */
export async function askServer(
  command: string,
  { settings, server }: AskedServer,
  tools: ClusterTools,
): Promise<string | Finding> {
  const key = managementKey(settings)
  const token = settings.acls.manage
    ? secretValue(await tools.get<Secret>(['secret', key.secretName]), key.secretKey)
    : ''
  if (token === undefined)
    return unusableToken(settings, key, `there is no "${key.secretKey}" in Secret "${key.secretName}"`)
  // The token goes by standard input, because arguments can be seen by others on the node.
  const script = `CONSUL_HTTP_TOKEN=$(cat) ${command} 2>&1 || true`
  const words = ['exec', '--stdin', server.metadata.name, '--container', 'consul', '--', 'sh', '-c', script]
  const answer = await tools.kubectl(words, { input: token, timeoutMs: ANSWER_MS })
  if (answer.startsWith('{')) return answer
  // The token is that of another primary than the one that was copied.
  if (/is not the one that this datacenter copies/.test(answer)) {
    const exec = `kubectl ${tools.flags.join(' ')} exec ${server.metadata.name} --container consul`
    const hint = `see what it is, and decide: ${exec} -- hanse federation status -token-file ${RECOVERY_TOKEN}`
    return { level: 'problem', what: 'federation', text: answer.trim(), hint }
  }
  // A server that has not copied access control yet does not know the token.
  if (!/ACL not found/.test(answer)) return { level: 'problem', what: 'federation', text: answer.trim() }
  return unusableToken(settings, key, `the servers do not know the token in Secret "${key.secretName}"`)
}

/** Where the token is that manages this datacenter. */
function managementKey(settings: ControllerSettings): SecretKey {
  const { bootstrapToken, replicationToken } = secretNames(settings)
  return isSecondary(settings) ? replicationToken : bootstrapToken
}

function unusableToken(settings: ControllerSettings, { secretName, secretKey }: SecretKey, text: string): Finding {
  const hint = isSecondary(settings)
    ? 'apply the federation secret of the primary again; a new secondary knows the token once it has reached the primary'
    : `write a token with the policy "global-management" to key "${secretKey}" of "${secretName}"`
  return { level: 'problem', what: 'access control', text, hint }
}
