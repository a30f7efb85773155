/**
 * Decides how a pod's Envoy gets the current ServiceAccount token: by watching the token file with inotify, or by
 * reading the file from a Lua filter (xds/bootstrap/login.ts).
 */
import { readFileSync } from 'node:fs'
import type { ProxyLoginSettings } from '#xds'
import type { CommandContext } from '../command.ts'

const INOTIFY_LIMIT_FILE = '/proc/sys/fs/inotify/max_user_instances'
/**
 * The lowest `fs.inotify.max_user_instances` at which Envoy watches the token file. All sidecars on a node run as the
 * same user and need two inotify instances each, so this limit allows 512 Envoys. With Linux's default of 128, the 65th
 * Envoy would abort at startup. Below this threshold, reading the token from a Lua filter is safer, although that
 * filter makes Envoy crash at exit.
 */
const MIN_INOTIFY_INSTANCES = 1_024

/**
 * Returns the JSON of the Envoy secret that makes Envoy watch the ServiceAccount token file. Returns undefined if Envoy
 * must read the token with Lua instead.
 */
export async function buildTokenFileSdsSecret(
  { flags, warn }: Pick<CommandContext, 'flags' | 'warn'>,
  login: ProxyLoginSettings,
): Promise<string | undefined> {
  // Imported on demand, so that `hanse -help` does not load the xDS code.
  const { isValidForCredentialInjector, bearerTokenSdsResponse } = await import('#xds')
  if (!isValidForCredentialInjector(readFileSync(login.bearerTokenFile, 'utf8'))) return undefined
  if ((flags.number('inotify-instances') ?? inotifyLimit()) >= MIN_INOTIFY_INSTANCES)
    return JSON.stringify(bearerTokenSdsResponse(login))
  warn(
    `Envoy will exit with code 139 when it is stopped, because the node's inotify limit forces it to read its token with a Lua filter. To prevent this crash, set fs.inotify.max_user_instances to at least ${MIN_INOTIFY_INSTANCES} on the node.`,
  )
  return undefined
}

function inotifyLimit(): number {
  try {
    return Number(readFileSync(INOTIFY_LIMIT_FILE, 'utf8'))
  } catch {
    // A sandboxed container runtime may hide this /proc file. Assume that the limit is too low.
    return 0
  }
}
