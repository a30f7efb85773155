/**
 * Inspects the binary of the managed etcd: verifies that it is etcd, and detects its version and flags.
 */
import { execFile } from 'node:child_process'
import { environment, errorCodeOf, errorMessageOf } from '#base'
import { storeError } from '../errors.ts'

/** The oldest supported etcd version. */
const MIN_VERSION = [3, 4] as const
/** Timeout for running `--version` or `--help`. */
const INSPECT_TIMEOUT_MS = 10_000

/** The version and capabilities of an etcd binary. */
export interface EtcdBinary {
  readonly version: string
  /** The full output of `--help`. */
  readonly help: string
}

/**
 * Runs the binary to detect its version and flags.
 *
 * @throws ETCD_NOT_FOUND, ETCD_TOO_OLD; the signal's abort reason
 */
export async function inspectEtcdBinary(
  binary: string,
  { signal, timeoutMs = INSPECT_TIMEOUT_MS }: { signal?: AbortSignal; timeoutMs?: number } = {},
): Promise<EtcdBinary> {
  const version = /etcd Version:\s*(\d+)\.(\d+)\.(\d+)/.exec(await run(binary, '--version', timeoutMs, signal))
  if (version === null) throw storeError('ETCD_NOT_FOUND', { binary, reason: "its --version output is not etcd's" })
  const numbers = version.slice(1)
  const [major = 0, minor = 0] = numbers.map(Number)
  const [minMajor, minMinor] = MIN_VERSION
  const found = numbers.join('.')
  if (major < minMajor || (major === minMajor && minor < minMinor)) {
    throw storeError('ETCD_TOO_OLD', { binary, version: found, least: MIN_VERSION.join('.') })
  }
  return { version: found, help: await run(binary, '--help', timeoutMs, signal) }
}

function run(binary: string, argument: string, timeout: number, signal: AbortSignal | undefined): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>()
  const options = {
    timeout,
    killSignal: 'SIGKILL',
    env: buildEtcdEnvironment(),
    ...(signal ? { signal } : {}),
  } as const
  execFile(binary, [argument], options, (error, stdout, stderr) => {
    if (error === null) resolve(stdout + stderr)
    else if (signal?.aborted) reject(signal.reason)
    else reject(storeError('ETCD_NOT_FOUND', { binary, reason: reasonOf(error, argument, timeout) }, error))
  })
  return promise
}

function reasonOf(error: Error & { killed?: boolean | undefined }, argument: string, timeout: number): string {
  if (errorCodeOf(error) === 'ENOENT') return 'executable not found'
  if (errorCodeOf(error) === 'EACCES') return 'it is not executable'
  if (error.killed) return `it did not respond to ${argument} within ${timeout / 1000} s`
  return `running it with ${argument} failed: ${errorMessageOf(error).split('\n')[0]}`
}

/**
 * Go runtime settings for etcd. A member has little work, because Hanse servers read from memory and batch their
 * writes.
 * - GOMAXPROCS=1: one core handles the full write load. An idle member uses a fifth less CPU than with several threads,
 *   which keep waking each other.
 * - GOGC=25: saves 3 MiB compared with 50, and costs an eighth more CPU at full write load.
 */
const GO_RUNTIME_DEFAULTS = { GOMAXPROCS: '1', GOGC: '25' }

/**
 * Returns a member's environment. ETCD_ variables are removed because they would override the arguments (a Kubernetes
 * Service named "etcd" is enough to set some), and CONSUL_ variables because they hold tokens. Existing Go runtime
 * variables take precedence over the defaults. Proxy variables are removed, or etcd would send Raft through the proxy.
 */
export function buildEtcdEnvironment(env: NodeJS.ProcessEnv = environment()): NodeJS.ProcessEnv {
  const kept = Object.entries(env).filter(
    ([name]) => !/^(?:ETCD|CONSUL)_/.test(name) && !/^(?:https?|all)_proxy$/i.test(name),
  )
  return { ...GO_RUNTIME_DEFAULTS, ...Object.fromEntries(kept) }
}
