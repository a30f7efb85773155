/**
 * Runs `hanse` commands in a ready server pod of a Helm release, and parses their JSON output.
 */
import { parseGoJson } from '#codec'
import { isPodReady, type Pod } from '../api/resources.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { listObjects } from './mesh-pods.ts'
import { readReleaseSettings } from './releases.ts'
import { execInServerPod } from './server-exec.ts'
import { quoteShellWord } from './waiting-pods.ts'

/** Matches the CLI's error for an unknown command. The second alternative is the wording of version 0.1.0. */
const UNKNOWN_COMMAND = /^(?:Unknown command |Run ".*": there is no such command)/

async function readyServer(settings: ControllerSettings, tools: ClusterTools): Promise<Pod> {
  const selector = ['--selector', `app=consul,component=server,release=${settings.release}`]
  const server = (await listObjects<Pod>(tools, 'pods', ...selector)).find(isPodReady)
  if (server === undefined) throw kubernetesError('SERVERS_NOT_READY', { reason: 'no server pod is ready' })
  return server
}

/** Returns a function that runs a command in a ready server pod and parses its JSON output. */
export async function createServerCommandRunner(settings: ControllerSettings, tools: ClusterTools) {
  const server = await readyServer(settings, tools)
  return async (command: string): Promise<unknown> => {
    const answer = await execInServerPod(command, { settings, server }, tools)
    if (typeof answer !== 'string') throw kubernetesError('SERVERS_NOT_READY', { reason: answer.text })
    return JSON.parse(answer)
  }
}

/**
 * Runs `hanse` with these arguments in a server pod, and parses its JSON output.
 *
 * @param release - may be undefined if the namespace has only one
 * @throws RELEASE_UNKNOWN, SERVERS_NOT_READY, SERVER_COMMAND_FAILED, TOOL_FAILED, TOOL_MISSING
 */
export async function runHanseInServerPod(
  words: readonly string[],
  release: string | undefined,
  tools: ClusterTools,
): Promise<unknown> {
  const settings = await readReleaseSettings(release, tools)
  const server = await readyServer(settings, tools)
  const command = ['hanse', ...words.map(quoteShellWord)].join(' ')
  const answer = await execInServerPod(command, { settings, server }, tools)
  // Avoid JSON.parse, because it would round the 64-bit hash of a config entry.
  if (typeof answer === 'string') return parseGoJson(answer, Number.POSITIVE_INFINITY)
  const cause = UNKNOWN_COMMAND.test(answer.text)
    ? { reason: 'the server runs an earlier release, which does not have this command', hint: 'upgrade the servers' }
    : { reason: answer.text, hint: answer.hint ?? '' }
  throw kubernetesError('SERVER_COMMAND_FAILED', { command, pod: server.metadata.name, ...cause })
}
