/**
 * Installs the packages in package-lock.json if node_modules is out of date. Otherwise it uses neither npm nor the
 * network.
 *
 * It compares the lock file with npm's record in node_modules/.package-lock.json by version and integrity, and then
 * generates the Envoy types. Install scripts are disabled, because no package needs one. Optional packages (binaries
 * for other platforms) may be missing; node.sh checks that a usable Node exists.
 */
import { spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { ensureEnvoyMessages } from './envoy-messages.mjs'
import { root } from './processes.mjs'

const MIN_NODE_MAJOR = 26
/** Interval between progress lines when stderr is not a terminal. */
const PROGRESS_MS = 5_000
/** npm prints the cause first, followed by a page of usage text. */
const MAX_ERROR_LINES = 15
const NETWORK_ERROR = /\b(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ETIMEDOUT|ENETUNREACH|EHOSTUNREACH|ENOTCACHED)\b/

/** Installs missing packages. On failure, prints the error to stderr and exits with code 1. */
export async function ensurePackages() {
  if (Number(process.versions.node.split('.')[0]) < MIN_NODE_MAJOR) {
    fail(`cannot run on Node ${process.versions.node}: ${MIN_NODE_MAJOR} or newer is needed`, 'install a newer Node')
  }
  const lock = readJson(join(root, 'package-lock.json'))
  if (lock === undefined)
    fail('cannot read "package-lock.json": the checkout is incomplete', 'clone the repository again')
  const why = stalePackage(lock, readJson(join(root, 'node_modules', '.package-lock.json')), isThere)
  if (why === undefined) return await ensureEnvoyMessages()
  say(`Installing packages (${why}; this needs network access)`)
  const { code, errors, fetched, seconds } = await npmCi()
  if (code === 0) {
    say(`Packages installed in ${seconds} s (${fetched} fetched)`)
    return await ensureEnvoyMessages()
  }
  say(errors)
  if (NETWORK_ERROR.test(errors)) {
    fail(
      'cannot install packages: the package registry cannot be reached',
      'check the network, the proxy settings and "npm config get registry", then run the command again',
    )
  }
  fail(`cannot install packages: npm exited with code ${code}`, 'run "npm ci --ignore-scripts" to see the full output')
}

/**
 * Describes the first mismatch between the installed packages and the lock file. Returns undefined if they match.
 *
 * @param lock - package-lock.json
 * @param installed - node_modules/.package-lock.json, or undefined if it does not exist
 * @param {(path: string) => boolean} onDisk - checks that a package's directory exists
 * @returns {string | undefined}
 */
export function stalePackage(lock, installed, onDisk) {
  if (installed?.packages === undefined) return 'none are installed yet'
  for (const [path, wanted] of Object.entries(lock.packages)) {
    if (path === '') continue
    const found = installed.packages[path]
    if (found === undefined) {
      if (wanted.optional || wanted.devOptional) continue
      return `${nameOf(path)} is missing`
    }
    if (found.version !== wanted.version || found.integrity !== wanted.integrity) {
      return `${nameOf(path)} ${found.version} is installed, but the lock file requires ${wanted.version}`
    }
    if (!onDisk(path)) return `${nameOf(path)} is missing`
  }
  return undefined
}

const nameOf = (path) => path.slice(path.lastIndexOf('node_modules/') + 'node_modules/'.length)

const isThere = (path) => existsSync(join(root, path, 'package.json'))

function readJson(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'))
  } catch {
    return undefined
  }
}

/** Runs `npm ci` with a progress display, and returns npm's error lines. */
async function npmCi() {
  const args = ['ci', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=http']
  // `npm install -g` from a git URL runs this script with npm's global mode set in the environment. Override it.
  args.push('--no-global', '--location=project')
  // The build needs the development dependencies, which NODE_ENV=production and `--omit dev` would skip.
  args.push('--include=dev')
  const npm = process.env.npm_execpath
  // Reuse the npm and the Node that invoked this script. `npm run` puts node_modules/.bin first in PATH, and `npm ci`
  // is about to delete the node binary there.
  const [program, first] = npm ? [process.env.npm_node_execpath ?? process.execPath, [npm]] : ['npm', []]
  const started = performance.now()
  const secondsNow = () => Math.round((performance.now() - started) / 1000)
  const child = spawn(program, [...first, ...args], {
    cwd: root,
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, PATH: pathWithoutPackages(process.env.PATH ?? '') },
  })
  let fetched = 0
  const errors = []
  let rest = ''
  child.stderr.setEncoding('utf8').on('data', (chunk) => {
    const lines = (rest + chunk).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) {
      if (/^npm http .*\.tgz/.test(line)) fetched++
      else if (line.startsWith('npm error') && errors.length < MAX_ERROR_LINES) errors.push(line)
    }
  })
  const stopProgress = showProgress(() => `Installing packages: ${fetched} fetched, ${secondsNow()} s`)
  const code = await new Promise((resolve) => {
    child.once('error', (error) => {
      errors.push(`cannot start npm: ${error.message}`)
      resolve(127)
    })
    child.once('close', (exit) => resolve(exit ?? 1))
  })
  stopProgress()
  return { code, errors: errors.join('\n'), fetched, seconds: secondsNow() }
}

const pathWithoutPackages = (path) =>
  path
    .split(delimiter)
    .filter((folder) => folder !== join(root, 'node_modules', '.bin'))
    .join(delimiter)

/** Shows progress: one updating line on a terminal, periodic lines otherwise. Returns a function that stops it. */
function showProgress(text) {
  const terminal = process.stderr.isTTY
  const show = () => process.stderr.write(terminal ? `\r\x1b[K${text()}` : `${text()}\n`)
  const timer = setInterval(show, terminal ? 200 : PROGRESS_MS)
  return () => {
    clearInterval(timer)
    if (terminal) process.stderr.write('\r\x1b[K')
  }
}

const say = (line) => process.stderr.write(`${line}\n`)

function fail(message, hint) {
  say(`hanse: ${message}`)
  say(`hint: ${hint}`)
  process.exit(1)
}
