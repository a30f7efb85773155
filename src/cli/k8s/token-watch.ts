/**
 * Decides whether a pod's Envoy watches its ServiceAccount token or reads it with Lua (xds/bootstrap/login.ts).
 */
import { readFileSync } from 'node:fs'
import type { ProxyLogin } from '#xds'
import type { CommandContext } from '../command.ts'

const INOTIFY_LIMIT_FILE = '/proc/sys/fs/inotify/max_user_instances'
/**
 * The limit is per user, and all sidecars of a node run as one user. With two instances each, this is enough for 512
 * Envoys. With Linux's default of 128, the 65th Envoy would abort at start, which is worse than a crash at exit.
 */
const MIN_INOTIFY_INSTANCES = 1_024

/** Returns the contents of the login's `secretFile`; undefined if Envoy must not watch the token. */
export async function watchedSecret(
  { flags, warn }: Pick<CommandContext, 'flags' | 'warn'>,
  login: ProxyLogin,
): Promise<string | undefined> {
  // Imported on demand, so that `hanse -help` does not load the xDS code.
  const { isInjectableToken, loginSecret } = await import('#xds')
  if (!isInjectableToken(readFileSync(login.bearerTokenFile, 'utf8'))) return undefined
  if ((flags.number('inotify-instances') ?? inotifyLimit()) >= MIN_INOTIFY_INSTANCES)
    return JSON.stringify(loginSecret(login))
  warn(
    `Envoy will exit with code 139 when it is stopped. To prevent that, set fs.inotify.max_user_instances to at least ${MIN_INOTIFY_INSTANCES} on the node.`,
  )
  return undefined
}

function inotifyLimit(): number {
  try {
    return Number(readFileSync(INOTIFY_LIMIT_FILE, 'utf8'))
  } catch {
    // A sandboxed runtime may hide the file.
    return 0
  }
}
