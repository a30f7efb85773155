/**
 * Locates the Envoy binary, checks its version, and replaces the current process with it (execve) or starts it as a child.
 */

import { spawn } from 'node:child_process'
import { accessSync, closeSync, constants, existsSync, openSync, unlinkSync, writeSync } from 'node:fs'
import { constants as osConstants, tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { errorMessageOf, runChildProcess, systemRandom, TruncatingOutputBuffer, uuid } from '#base'
import { BOOTSTRAP_ENVOY_VERSIONS, resolveEnvoyFeatures } from '#mesh'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

type Environment = CommandContext['env']

const VERSION_BYTES = 4_096
const SECRET_FILE_MODE = 0o600
/** A directory on a tmpfs, so its files never reach the disk. */
const TMPFS_DIRECTORY = '/dev/shm'
const STDIN = 0

/** The supported Envoy versions, formatted for error messages. */
const supported = () => BOOTSTRAP_ENVOY_VERSIONS.toReversed().join(', ')

/** Returns the path given by -envoy-binary, or finds Envoy in PATH. @throws ENVOY_MISSING */
export function findEnvoyBinary({ flags, env }: Pick<CommandContext, 'flags' | 'env'>): string {
  const named = flags.string('envoy-binary')
  const places =
    named === undefined ? (env.PATH ?? '').split(delimiter).map((folder) => join(folder, 'envoy')) : [named]
  const found = places.find(isExecutable)
  if (found !== undefined) return found
  throw cliError('ENVOY_MISSING', { where: named ?? 'envoy', versions: supported() })
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

/**
 * Returns the version that `envoy --version` prints. Versions newer than the supported ones are accepted, with a warning.
 *
 * @throws ENVOY_VERSION
 */
export async function checkEnvoyVersion(program: string, context: Pick<CommandContext, 'env' | 'signal' | 'warn'>) {
  const { env, signal } = context
  const [stdout, stderr] = [new TruncatingOutputBuffer(VERSION_BYTES), new TruncatingOutputBuffer(VERSION_BYTES)]
  await runChildProcess({ words: [program, '--version'], env, stdout, stderr, signal, graceMs: 0 })
  signal.throwIfAborted()
  const version = /\/(\d+\.\d+\.\d+)[^/]*\//.exec(stdout.text)?.[1]
  const envoy = resolveEnvoyFeatures({ version: version ?? '' })
  if (!envoy.acceptsBootstrap)
    throw cliError('ENVOY_VERSION', { program, version: version ?? '(unknown)', versions: supported() })
  if (!envoy.flushesBeforeReset)
    context.warn(
      `Envoy ${version} discards the bytes just before a TCP reset, such as an application's last error message. To keep them, use a supported version: ${supported()}`,
    )
  return envoy.version
}

/**
 * Matches Envoy's hot restart flags. If the user passes none of these flags, Hanse disables hot restart. With hot
 * restart enabled, all Envoys on a host would claim the same base ID.
 */
const HOT_RESTART = /^--(restart-epoch|base-id|base-id-path|use-dynamic-base-id|disable-hot-restart)\b/

/**
 * Replaces this process with Envoy, which keeps the PID and output streams and receives signals directly. Because the
 * bootstrap configuration contains the ACL token, the bootstrap is passed as an unlinked file on standard input.
 *
 * @param words - extra command-line arguments for Envoy
 * @throws FILE_UNWRITABLE
 */
export function execEnvoy(program: string, bootstrap: string, words: readonly string[], env: Environment): never {
  const file = writeUnlinkedFile(bootstrap)
  if (env.HANSE_STOP_WITH_STDIN === '1') killOnStdinClose(env)
  closeSync(STDIN)
  // open() returns the lowest free descriptor. Descriptor 0 was just closed, so the bootstrap file becomes standard
  // input.
  const input = openSync(`/dev/fd/${file}`, 'r')
  const variables = Object.entries(env).filter((pair): pair is [string, string] => pair[1] !== undefined)
  process.execve?.(program, commandLine(program, input, words), Object.fromEntries(variables))
  throw cliError('FILE_UNWRITABLE', { path: program, reason: 'this Node.js runtime does not support execve' })
}

/** @param input - the file descriptor of the bootstrap configuration */
function commandLine(program: string, input: number, words: readonly string[]): string[] {
  const own = [
    ...(words.some((word) => HOT_RESTART.test(word)) ? [] : ['--disable-hot-restart']),
    // Drain keep-alive connections as soon as the configuration changes. By default Envoy spreads draining over ten
    // minutes.
    ...(words.some((word) => word.startsWith('--drain-strategy')) ? [] : ['--drain-strategy', 'immediate']),
  ]
  return [program, '--config-path', `/dev/fd/${input}`, ...own, ...words]
}

/** An Envoy that runs as a child of this process. */
export interface EnvoyChild {
  /** Resolves with the exit status, as a shell reports it. */
  readonly exited: Promise<number>
  stop(): void
}

/** Becomes Envoy, beside a subshell that kills their process group once the pipe from this process has closed. */
const DIE_WITH_PARENT = '(read -r _ <&3; kill -s KILL -- "-$$") > /dev/null 2>&1 & exec "$@" 3<&-'

/**
 * Like execEnvoy(), but starts a child, which does not survive even a SIGKILL of this process. It has its own process
 * group, so that Ctrl-C does not stop it before it has drained.
 *
 * @throws FILE_UNWRITABLE
 */
export function spawnEnvoy(program: string, bootstrap: string, words: readonly string[], env: Environment): EnvoyChild {
  const file = writeUnlinkedFile(bootstrap)
  const args = ['-c', DIE_WITH_PARENT, 'sh', ...commandLine(resolve(program), STDIN, words)]
  const child = spawn('/bin/sh', args, { env, detached: true, stdio: [file, 'inherit', 'inherit', 'pipe'] })
  closeSync(file)
  // Envoy reopens its access logs on this signal.
  process.on('SIGUSR1', () => child.kill('SIGUSR1'))
  const exited = new Promise<number>((settle, reject) => {
    child.on('error', reject).on('exit', (code, signal) => {
      child.stdio[3]?.destroy()
      settle(signal ? 128 + osConstants.signals[signal] : (code ?? 1))
    })
  })
  return { exited, stop: () => child.kill('SIGTERM') }
}

/** Writes text to an unlinked file, which cannot be opened by name. @returns the file descriptor */
function writeUnlinkedFile(text: string): number {
  const path = join(existsSync(TMPFS_DIRECTORY) ? TMPFS_DIRECTORY : tmpdir(), `hanse-${uuid(systemRandom)}`)
  try {
    const file = openSync(path, 'wx+', SECRET_FILE_MODE)
    unlinkSync(path)
    const bytes = Buffer.from(text)
    for (let at = 0; at < bytes.length;) at += writeSync(file, bytes, at, bytes.length - at, at)
    return file
  } catch (error) {
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/** Implements HANSE_STOP_WITH_STDIN for Envoy: a helper shell kills this process when standard input closes. */
function killOnStdinClose({ PATH }: Environment): void {
  const script = 'cat > /dev/null; kill "$1"'
  const options = { detached: true, env: { PATH }, stdio: ['inherit', 'ignore', 'ignore'] } as const
  spawn('/bin/sh', ['-c', script, 'sh', String(process.pid)], { ...options, stdio: [...options.stdio] }).unref()
}
