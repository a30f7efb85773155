/**
 * Access to this process's environment variables, for child processes.
 */
import { env } from 'node:process'

/**
 * Returns the current environment variables, including any secrets. Filter them before passing them to a child process.
 */
export function environment(): Readonly<NodeJS.ProcessEnv> {
  return env
}
