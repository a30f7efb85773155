/**
 * Access to this process's environment variables, for child processes.
 */
import { env } from 'node:process'

/** Returns the current environment, including any secrets. Callers must filter what they pass on. */
export function environment(): Readonly<NodeJS.ProcessEnv> {
  return env
}
