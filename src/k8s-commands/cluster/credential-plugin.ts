/**
 * Finds and runs the credential plugin (`exec`) of a kubeconfig's user, by the rules of client-go.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { delimiter, dirname, isAbsolute, join, resolve } from 'node:path'
import { isatty } from 'node:tty'
import { environment, errorCodeOf, errorMessageOf, MINUTE_MS, SECOND_MS } from '#base'
import { kubernetesError } from '#kubernetes'
import { superviseProcess } from './tool-process.ts'

/** Long enough for a person to log in with a second factor. */
const LOGIN_TIMEOUT_MS = 5 * MINUTE_MS
/** Linux limits an environment variable to 128 KiB. */
const MAX_CREDENTIAL_BYTES = 120 * 1024
/** client-go prefers these to a plugin. */
const OTHER_CREDENTIALS = ['token', 'tokenFile', 'username', 'client-certificate-data', 'auth-provider']
const CLUSTER_EXTENSION = 'client.authentication.k8s.io/exec'

interface ExecConfig {
  readonly apiVersion: string
  readonly command: string
  readonly args?: readonly string[] | null
  readonly env?: readonly { readonly name: string; readonly value: string }[] | null
  readonly installHint?: string
  readonly interactiveMode?: 'Never' | 'IfAvailable' | 'Always'
  readonly provideClusterInfo?: boolean
}

interface KubeconfigCluster {
  readonly server?: string
  readonly extensions?: readonly { readonly name: string; readonly extension: unknown }[]
}

interface Kubeconfig {
  readonly 'current-context': string
  readonly clusters?: readonly { readonly cluster: KubeconfigCluster }[]
  readonly users?: readonly { readonly name: string; readonly user: { readonly exec?: ExecConfig } }[]
}

/** A context whose user has a credential plugin. */
export interface CredentialPlugin {
  readonly context: string
  readonly cluster: KubeconfigCluster
  readonly userName: string
  /** The kubeconfig's whole entry, which may also impersonate another user. */
  readonly user: object
  readonly exec: ExecConfig
}

/** What a plugin has returned. */
export interface PluginCredential {
  /** The ExecCredential. Empty if it is not JSON or is too long: kubectl and helm then run the plugin themselves. */
  readonly text: string
  readonly expiresAtMs: number
}

/** The files that kubectl and helm merge. The first one that has an entry wins. */
export const kubeconfigFiles = (): readonly string[] =>
  (environment()['KUBECONFIG'] || join(homedir(), '.kube', 'config')).split(delimiter).filter(Boolean)

function fileMatches(path: string, pattern: RegExp): boolean {
  try {
    return statSync(path).isFile() && pattern.test(readFileSync(path, 'utf8'))
  } catch {
    // kubectl reports a file that it needs and cannot read.
    return false
  }
}

type Kubectl = (args: readonly string[]) => Promise<string>

/** A relative path starts at the file that defines the user, which `kubectl config view` does not show. */
async function resolveCommand(command: string, userName: string, kubectl: Kubectl): Promise<string> {
  if (isAbsolute(command) || !command.includes('/')) return command
  for (const file of kubeconfigFiles().filter((each) => fileMatches(each, /users/))) {
    const users = await kubectl(['config', 'get-users', '--kubeconfig', file])
    if (users.split('\n').slice(1).includes(userName)) return resolve(dirname(file), command)
  }
  throw new Error(`no kubeconfig file defines the user "${userName}"`)
}

/**
 * Finds the credential plugin of a context.
 *
 * @param kubectl - runs kubectl for the context
 * @returns undefined if the context needs no plugin, or if only kubectl may run it
 * @throws if kubectl cannot read the kubeconfig
 */
export async function findCredentialPlugin(kubectl: Kubectl): Promise<CredentialPlugin | undefined> {
  if (process.platform === 'win32' || !kubeconfigFiles().some((file) => fileMatches(file, /\bexec\b/))) return undefined
  // kubectl's preferences can restrict which plugins run.
  const preferences = environment()['KUBERC'] || join(homedir(), '.kube', 'kuberc')
  if (fileMatches(preferences, /credentialPluginPolicy\W+(?:DenyAll|Allowlist)/)) return undefined
  const config: Kubeconfig = JSON.parse(await kubectl(['config', 'view', '--minify', '--flatten', '--output', 'json']))
  const [entry, cluster] = [config.users?.[0], config.clusters?.[0]?.cluster]
  if (!entry?.user.exec || !cluster || cluster.server?.startsWith('http://')) return undefined
  const { name: userName, user } = entry
  if (OTHER_CREDENTIALS.some((field) => field in user)) return undefined
  const exec = { ...entry.user.exec, command: await resolveCommand(entry.user.exec.command, userName, kubectl) }
  return { context: config['current-context'], cluster, userName, user, exec }
}

function parseCredential(output: Buffer): PluginCredential {
  try {
    const text = output.toString('utf8')
    const expiresAtMs = Date.parse(JSON.parse(text).status.expirationTimestamp)
    if (output.length <= MAX_CREDENTIAL_BYTES)
      return { text, expiresAtMs: Number.isNaN(expiresAtMs) ? Number.MAX_SAFE_INTEGER : expiresAtMs }
  } catch {
    // Discard the parser's error, which quotes the text.
  }
  return { text: '', expiresAtMs: Number.MAX_SAFE_INTEGER }
}

/**
 * Runs the plugin with this process's stderr and, if that is a terminal, its stdin.
 * @throws TOOL_FAILED; the signal's reason
 */
export async function runCredentialPlugin(
  { context, cluster: { extensions, ...cluster }, exec }: CredentialPlugin,
  signal: AbortSignal,
  timeoutMs = LOGIN_TIMEOUT_MS,
): Promise<PluginCredential> {
  signal.throwIfAborted()
  const failed = (reason: string) =>
    kubernetesError('TOOL_FAILED', { program: exec.command, command: `(credential plugin of ${context})`, reason })
  const interactive = exec.interactiveMode !== 'Never' && isatty(0)
  if (exec.interactiveMode === 'Always' && !interactive)
    throw failed('the plugin needs a terminal, and standard input is not one')
  const config = extensions?.find(({ name }) => name === CLUSTER_EXTENSION)?.extension
  const spec = { interactive, ...(exec.provideClusterInfo && { cluster: { ...cluster, config } }) }
  const env = {
    ...environment(),
    ...Object.fromEntries((exec.env ?? []).map(({ name, value }) => [name, value])),
    KUBERNETES_EXEC_INFO: JSON.stringify({ kind: 'ExecCredential', apiVersion: exec.apiVersion, spec }),
  }
  const child = spawn(exec.command, exec.args ?? [], {
    env,
    stdio: [interactive ? 'inherit' : 'ignore', 'pipe', 'inherit'],
  })
  const timeout = AbortSignal.timeout(timeoutMs)
  superviseProcess(child, AbortSignal.any([signal, timeout]))
  let output = Buffer.alloc(0)
  child.stdout.on('data', (chunk: Buffer) => {
    if (output.length <= MAX_CREDENTIAL_BYTES) output = Buffer.concat([output, chunk])
  })
  const [code, killed] = await once(child, 'close').catch((error: unknown) => {
    if (errorCodeOf(error) !== 'ENOENT') throw failed(errorMessageOf(error))
    throw failed(`the program was not found\n${exec.installHint ?? ''}`.trim())
  })
  signal.throwIfAborted()
  if (timeout.aborted) throw failed(`timed out after ${timeoutMs / SECOND_MS} s`)
  if (code !== 0) throw failed(`exited with ${code ?? killed}`)
  return parseCredential(output)
}
