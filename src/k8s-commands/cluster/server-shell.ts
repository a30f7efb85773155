/**
 * Runs `hanse` commands against the servers of a Helm release, and parses or relays their output.
 */
import type { Writable } from 'node:stream'
import { HOUR_MS } from '#base'
import { parseGoJson } from '#codec'
import { type ControllerSettings, kubernetesError } from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { readReleaseSettings } from './releases.ts'
import { execInServerPod, findExecTarget, missingTargetReason, type ServerExecTarget } from './server-exec.ts'
import { quoteShellWord } from './waiting-pods.ts'

/** Matches the CLI's error for an unknown command. The second alternative is the wording of version 0.1.0. */
const UNKNOWN_COMMAND = /^(?:Unknown command |Run ".*": there is no such command)/
const UNKNOWN_FLAG = /^Unknown flag "([^"]+)"/
/** A rotation can wait for hours for a member. */
const RELAY_TIMEOUT_MS = 24 * HOUR_MS

async function requireTarget(settings: ControllerSettings, tools: ClusterTools): Promise<ServerExecTarget> {
  const target = await findExecTarget(settings, tools)
  if (target === undefined) throw kubernetesError('SERVERS_NOT_READY', { reason: missingTargetReason(settings) })
  return target
}

/** Returns a function that runs a command against the servers and parses its JSON output. */
export async function createServerCommandRunner(settings: ControllerSettings, tools: ClusterTools) {
  const target = await requireTarget(settings, tools)
  return async (command: string): Promise<unknown> => {
    const answer = await execInServerPod(command, target, tools)
    if (typeof answer !== 'string') throw kubernetesError('SERVERS_NOT_READY', { reason: answer.text })
    return JSON.parse(answer)
  }
}

/**
 * Runs `hanse` with these arguments in a server or controller pod, and parses its JSON output.
 *
 * @param release - may be undefined if the namespace has only one
 * @param optionalFlag - one of the words, which is left out if the pod's release does not have it
 * @throws RELEASE_UNKNOWN, SERVERS_NOT_READY, SERVER_COMMAND_FAILED, TOOL_FAILED, TOOL_MISSING
 */
export async function runHanseInServerPod(
  words: readonly string[],
  release: string | undefined,
  tools: ClusterTools,
  optionalFlag?: string,
): Promise<unknown> {
  const settings = await readReleaseSettings(release, tools)
  const target = await requireTarget(settings, tools)
  const command = ['hanse', ...words.map(quoteShellWord)].join(' ')
  const answer = await execInServerPod(command, target, tools)
  // Avoid JSON.parse, because it would round the 64-bit hash of a config entry.
  if (typeof answer === 'string') return parseGoJson(answer, Number.POSITIVE_INFINITY)
  const flag = UNKNOWN_FLAG.exec(answer.text)?.[1]
  if (flag && flag === optionalFlag) {
    const required = words.filter((word) => word !== flag)
    return runHanseInServerPod(required, release, tools)
  }
  const missing = UNKNOWN_COMMAND.test(answer.text) ? 'this command' : flag
  const cause = missing
    ? {
        reason: `the server runs an earlier release, which does not have ${missing}`,
        hint: 'upgrade the servers',
        isEarlierRelease: true,
      }
    : { reason: answer.text, hint: answer.hint ?? '' }
  throw kubernetesError('SERVER_COMMAND_FAILED', { command, pod: target.server.metadata.name, ...cause })
}

/**
 * Runs `hanse` with these arguments in a server or controller pod, and relays its output as it arrives.
 *
 * @param onPod - receives the pod's name before the command starts
 * @returns 0 if the command has succeeded, otherwise 1
 * @throws RELEASE_UNKNOWN, SERVERS_NOT_READY, TOOL_FAILED, TOOL_MISSING
 */
export async function relayHanseFromServerPod(
  words: readonly string[],
  release: string | undefined,
  tools: ClusterTools,
  { stdout, stderr }: { readonly stdout: Writable; readonly stderr: Writable },
  onPod?: (name: string) => void,
): Promise<number> {
  const target = await requireTarget(await readReleaseSettings(release, tools), tools)
  onPod?.(target.server.metadata.name)
  let isExplained = false
  try {
    const answer = await execInServerPod(['hanse', ...words.map(quoteShellWord)].join(' '), target, tools, '', {
      timeoutMs: RELAY_TIMEOUT_MS,
      onOutput: (chunk) => stdout.write(chunk),
      onErrorOutput: (chunk) => {
        isExplained = true
        stderr.write(chunk)
      },
    })
    if (typeof answer !== 'string') throw kubernetesError('SERVERS_NOT_READY', { reason: answer.text })
    return 0
  } catch (error) {
    if (isExplained && kubernetesError.is(error, 'TOOL_FAILED')) return 1
    throw error
  }
}
