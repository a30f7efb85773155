/**
 * Shares one run of a context's credential plugin among all kubectl and helm processes of a command. Each would otherwise
 * run the plugin again, and without the terminal.
 *
 * A kubeconfig in front of the user's replaces the plugin with a script that prints the credential from the environment.
 * So the credential is in no argument and no file. Nor are the plugin's arguments and variables, which can include a client secret.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { environment, SECOND_MS, shellQuote, systemClock } from '#base'
import {
  type CredentialPlugin,
  findCredentialPlugin,
  kubeconfigFiles,
  type PluginCredential,
  runCredentialPlugin,
} from './credential-plugin.ts'

/** A process needs its credential a moment after it has started. */
const EXPIRY_MARGIN_MS = 10 * SECOND_MS
/** A command's remaining steps do not prompt again after a failed login, but `k8s ui` later does. */
const RETRY_AFTER_MS = 10 * SECOND_MS
const UNAUTHORIZED = /\bUnauthorized\b|the server has asked for the client to provide credentials/

/** A process that outlives the credential, such as `helm --wait`, runs the plugin itself, and prompts on descriptor 3. */
const SCRIPT = `if [ -n "$HANSE_KUBE_CREDENTIAL" ] && [ "$(command -p date +%s)" -lt "$HANSE_KUBE_EXPIRY" ]; then
  printf %s "$HANSE_KUBE_CREDENTIAL"
else
  unset HANSE_KUBE_CREDENTIAL
  if (true >&3) 2>/dev/null; then exec 2>&3; fi
  eval "$HANSE_KUBE_PLUGIN"
fi`

/** Starts kubectl or helm. */
export type ToolSpawner = (program: string, args: readonly string[]) => ChildProcessWithoutNullStreams

/** Starts a process that finds its own credential, or needs none. */
export const spawnTool: ToolSpawner = (program, args) => spawn(program, args, { env: environment() })

/** Returns the shell commands that run the plugin as the user's kubeconfig does. */
function pluginCommands({ exec: { command, args, env } }: CredentialPlugin): string {
  // A shell cannot export other names.
  const variables = (env ?? []).filter(({ name }) => /^[A-Za-z_]\w*$/.test(name))
  const exports = variables.map(({ name, value }) => `export ${name}=${shellQuote(value)}`)
  return [...exports, `exec ${[command, ...(args ?? [])].map(shellQuote).join(' ')}`].join('\n')
}

/** Returns the value of KUBECONFIG. */
function writeOverlay({ context, userName, user, exec }: CredentialPlugin): string {
  const files = kubeconfigFiles().join(delimiter)
  const script = {
    ...exec,
    command: '/bin/sh',
    args: ['-c', SCRIPT],
    env: [{ name: 'KUBECONFIG', value: files }],
    interactiveMode: 'Never',
  }
  const users = [{ name: userName, user: { ...user, exec: script } }]
  const folder = mkdtempSync(join(tmpdir(), 'hanse-kubeconfig-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  const file = join(folder, 'config')
  const config = { apiVersion: 'v1', kind: 'Config', 'current-context': context, users }
  writeFileSync(file, JSON.stringify(config), { mode: 0o600 })
  return `${file}${delimiter}${files}`
}

/** Plugins run one at a time, because they share the terminal. */
let lastLogin: Promise<unknown> = Promise.resolve()

interface Login {
  readonly credential: Promise<PluginCredential>
  renewAtMs: number
}

class SharedCredential {
  readonly #plugin: CredentialPlugin
  readonly #kubeconfig: string
  #login: Login | undefined

  constructor(plugin: CredentialPlugin) {
    this.#plugin = plugin
    this.#kubeconfig = writeOverlay(plugin)
  }

  async spawner(signal: AbortSignal): Promise<ToolSpawner> {
    // The logout of an interrupted command starts no login here. Its kubectl renews an expired credential itself.
    if (!signal.aborted && systemClock.wallMs() >= (this.#login?.renewAtMs ?? 0)) this.#login = this.#logIn(signal)
    const login = this.#login
    if (!login) return spawnTool
    const { text, expiresAtMs } = await login.credential
    const env = {
      ...environment(),
      KUBECONFIG: this.#kubeconfig,
      HANSE_KUBE_PLUGIN: pluginCommands(this.#plugin),
      HANSE_KUBE_CREDENTIAL: text,
      HANSE_KUBE_EXPIRY: String(Math.floor(expiresAtMs / SECOND_MS)),
    }
    return (program, args) => {
      const child = spawn(program, args, { env, stdio: ['pipe', 'pipe', 'pipe', 2] }) as ChildProcessWithoutNullStreams
      // As in client-go, a credential that the API server has rejected is not used again.
      child.stderr.on('data', (chunk) => {
        if (UNAUTHORIZED.test(String(chunk))) login.renewAtMs = 0
      })
      return child
    }
  }

  #logIn(signal: AbortSignal): Login {
    const credential = lastLogin.then(() => runCredentialPlugin(this.#plugin, signal))
    const login = { credential, renewAtMs: Number.POSITIVE_INFINITY }
    lastLogin = credential.then(
      ({ expiresAtMs }) => {
        login.renewAtMs = expiresAtMs - EXPIRY_MARGIN_MS
      },
      () => {
        login.renewAtMs = signal.aborted ? 0 : systemClock.wallMs() + RETRY_AFTER_MS
      },
    )
    return login
  }
}

/** One for each context, because a command can have tools for several of its namespaces. */
const credentials = new Map<string, Promise<SharedCredential | undefined>>()

/**
 * Runs the context's credential plugin, if it has one and the last credential is no longer valid.
 *
 * @param kubectl - runs kubectl for the context, with spawnTool()
 * @throws TOOL_FAILED; the signal's reason
 */
export async function authenticatedSpawner(
  context: string | undefined,
  signal: AbortSignal,
  kubectl: (args: readonly string[]) => Promise<string>,
): Promise<ToolSpawner> {
  const key = JSON.stringify([context, kubeconfigFiles()])
  const shared =
    credentials.get(key) ??
    findCredentialPlugin(kubectl)
      .then((plugin) => plugin && new SharedCredential(plugin))
      .catch(() => {
        // The tool itself reports a broken kubeconfig, and works without a temporary directory.
        credentials.delete(key)
        return undefined
      })
  credentials.set(key, shared)
  return (await shared)?.spawner(signal) ?? spawnTool
}
