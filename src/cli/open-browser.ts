/** Opens a URL in the user's browser. */
import { spawn } from 'node:child_process'

/** A launcher fails within this time if it finds no browser. A browser that it starts keeps running. */
const LAUNCH_MS = 1000

/**
 * Runs $BROWSER, or else the desktop's launcher, and tells whether it started. As is the convention, $BROWSER is a
 * colon-separated list of commands, in which `%s` stands for the URL. No shell sees the URL, but other local users
 * can read it in the process list.
 */
export async function openBrowser(
  target: string | URL,
  env: Readonly<Record<string, string | undefined>>,
): Promise<boolean> {
  // Launchers also open files and applications, and a server may have supplied the URL. A file needs a URL object.
  const url = String(target)
  if (!(typeof target === 'string' ? /^https?:\/\//i : /^(?:https?|file):/).test(url)) return false
  for (const command of (env['BROWSER'] || (process.platform === 'darwin' ? 'open' : 'xdg-open')).split(':')) {
    const [program, ...words] = command.trim().split(/\s+/)
    const args = words.some((word) => word.includes('%s'))
      ? words.map((word) => word.replaceAll('%s', () => url))
      : [...words, url]
    if (program && (await launch(program, args, env))) return true
  }
  return false
}

function launch(
  program: string,
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): Promise<boolean> {
  return new Promise((resolve) => {
    // Detached, so that Ctrl-C in the terminal does not close the browser.
    const child = spawn(program, args, { env, stdio: 'ignore', detached: true })
    const timer = setTimeout(() => finish(true), LAUNCH_MS)
    const finish = (started: boolean): void => {
      clearTimeout(timer)
      child.unref()
      resolve(started)
    }
    child.once('error', () => finish(false))
    child.once('exit', (code) => finish(code === 0))
  })
}
