/**
 * Network namespaces for tests, created with iproute2. Their names contain the PID, so that several runs can share a
 * machine and the leftovers of a killed run can be removed.
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'

/** Returns the full name of a namespace, which is unique to this process. */
export const name = (place: string): string => `hanse${process.pid}-${place}`

/**
 * Runs iproute2 commands in a namespace, one per line.
 * @throws the error of the first command that fails
 */
export function ip(place: string, ...lines: readonly string[]): void {
  const input = `${lines.join('\n')}\n`
  const { status, stderr, error } = spawnSync('ip', ['-n', name(place), '-batch', '-'], { input, encoding: 'utf8' })
  if (error) throw error
  if (status !== 0) throw new Error(`ip in ${place}: ${stderr.trim()}`)
}

/** Removes the namespaces of test processes that no longer exist. */
export function removeLeftBehind(): void {
  const { stdout } = spawnSync('ip', ['netns', 'list'], { encoding: 'utf8' })
  for (const [space, pid] of stdout.matchAll(/^hanse(\d+)-\S+/gm)) {
    if (!existsSync(`/proc/${pid}`)) spawnSync('ip', ['netns', 'delete', space])
  }
}

/**
 * Creates a namespace.
 * @throws the error output of `ip`
 */
export function addNamespace(place: string): void {
  const { status, stderr, error } = spawnSync('ip', ['netns', 'add', name(place)], { encoding: 'utf8' })
  if (error) throw error
  if (status !== 0) throw new Error(`add namespace "${name(place)}": ${stderr.trim()}`)
}

/**
 * Runs a command in a namespace.
 * @returns its output
 */
export function inside(place: string, args: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync('ip', ['netns', 'exec', name(place), ...args], { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${args.join(' ')} in ${place}: ${stderr.trim()}`)
  return stdout
}

/** Removes namespaces of this process, ignoring those that do not exist. */
export function removeNamespaces(places: readonly string[]): void {
  for (const place of places) spawnSync('ip', ['netns', 'delete', name(place)])
}
