/**
 * Child process support for the scripts: starts programs, forwards signals and returns exit codes.
 *
 * Ctrl-C signals every process in the terminal's foreground group, and npm forwards the same signal again. A child that
 * cleans up on the first signal and aborts on the second would never finish its cleanup. The child therefore gets its
 * own process group, and the script forwards one signal per keystroke.
 */
import { spawn } from 'node:child_process'
import { accessSync, closeSync, constants as modes, openSync } from 'node:fs'
import { constants } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The root directory of the checkout. */
export const root = dirname(dirname(fileURLToPath(import.meta.url)))

/** A repeated signal within this interval is a duplicate: the terminal and npm both deliver the same keystroke. */
const SAME_KEYSTROKE_MS = 1_000
const PARENT_CHECK_MS = 1_000
const FORWARDED = ['SIGINT', 'SIGTERM', 'SIGHUP']

/** The last signal that this script has forwarded to a child. It should then start no further child. */
export let receivedSignal

/**
 * Runs a program with the pinned Node in its own process group, and waits for it to exit.
 *
 * @param {string[]} args - Node flags, the file, and its arguments
 * @returns {Promise<number>} the exit code, or 128 + the signal number if a signal killed it
 */
export function runPinnedNode(args) {
  return supervise(['--import', join(root, 'scripts', 'lifeline.mjs'), ...args], {
    detached: true,
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
    env: { ...process.env, HANSE_LIFELINE_PARENT: String(process.pid) },
  })
}

/**
 * Like runPinnedNode(), but keeps the child in this process group. `node --test` does not clean up on a signal, so
 * killing the group (`timeout`, a closing terminal) must reach every test process.
 *
 * @param {string[]} args
 * @param {{ env?: Record<string, string>, outputFile?: string }} [options] - `env` extends this process's environment;
 *   `outputFile` receives the child's stdout and stderr
 */
export function runPinnedNodeInGroup(args, { env = {}, outputFile = undefined } = {}) {
  const output = outputFile === undefined ? 'inherit' : openSync(outputFile, 'w', 0o600)
  try {
    return supervise(args, { stdio: ['inherit', output, output], env: { ...process.env, ...env } })
  } finally {
    if (output !== 'inherit') closeSync(output)
  }
}

/** Like run(), but forwards signals to the program, which must then end what it has started. */
export function runSupervised(program, args) {
  return supervise(args, { stdio: ['ignore', 'inherit', 'inherit'] }, program)
}

function supervise(args, options, program = join(root, 'scripts', 'node.sh')) {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd: root, ...options })
    const lifeline = child.stdio[3]
    lifeline?.on('error', () => {}) // the child may close its end before it exits
    const stopForwarding = forwardSignals(child)
    child.once('error', (error) => {
      stopForwarding()
      reject(new Error(`cannot start "${program}": ${error.message}`))
    })
    // Use 'exit', not 'close', because a grandchild may still hold the pipe open.
    child.once('exit', (code, signal) => {
      stopForwarding()
      lifeline?.destroy()
      resolve(exitCode(code, signal))
    })
  })
}

/**
 * Forwards signals to the child, dropping duplicates of the same keystroke. Returns a function that stops forwarding.
 */
function forwardSignals(child) {
  const lastMs = new Map()
  const forward = (signal) => {
    receivedSignal = signal
    const nowMs = performance.now()
    const before = lastMs.get(signal)
    lastMs.set(signal, nowMs)
    if (before !== undefined && nowMs - before < SAME_KEYSTROKE_MS) return
    child.kill(signal)
  }
  for (const signal of FORWARDED) process.on(signal, forward)
  const stopWatching = whenNpmIsGone(() => forward('SIGTERM'))
  return () => {
    stopWatching()
    for (const signal of FORWARDED) process.off(signal, forward)
  }
}

/**
 * Calls `act` when npm has exited. After SIGKILL, npm cannot forward a signal, so this polls for a changed parent PID.
 */
function whenNpmIsGone(act) {
  if (process.env.npm_lifecycle_event === undefined) return () => {}
  const npm = process.ppid
  const timer = setInterval(() => {
    if (process.ppid === npm) return
    clearInterval(timer)
    act()
  }, PARENT_CHECK_MS)
  return () => clearInterval(timer)
}

/** Exits once all output is written. `process.exit()` drops what a pipe has not taken yet, such as the totals. */
export function exitAfterOutput(code) {
  return new Promise(() => process.stdout.write('', () => process.exit(code)))
}

/** The exit code a shell would report. */
export function exitCode(code, signal) {
  return code ?? 128 + (constants.signals[signal] ?? 0)
}

/**
 * Runs a program and captures its output, for steps whose output matters only on failure.
 *
 * @returns {Promise<{ code: number, output: string }>} `output` is stdout and stderr interleaved, up to
 *   `MAX_OUTPUT_CHARS`
 */
export function capture(program, args) {
  return new Promise((resolve) => {
    const child = spawn(program, args, { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] })
    let output = ''
    const keep = (chunk) => {
      if (output.length < MAX_OUTPUT_CHARS) output += chunk
    }
    child.stdout.setEncoding('utf8').on('data', keep)
    child.stderr.setEncoding('utf8').on('data', keep)
    child.once('error', (error) => resolve({ code: 127, output: `cannot start "${program}": ${error.message}\n` }))
    child.once('close', (code, signal) => resolve({ code: exitCode(code, signal), output }))
  })
}

/** Runs a program with inherited stdout and stderr. @returns {Promise<number>} its exit code */
export function run(program, args) {
  return new Promise((resolve) => {
    const child = spawn(program, args, { cwd: root, stdio: ['ignore', 'inherit', 'inherit'] })
    child.once('error', (error) => {
      process.stderr.write(`cannot start "${program}": ${error.message}\n`)
      resolve(127)
    })
    child.once('close', (code, signal) => resolve(exitCode(code, signal)))
  })
}

/** Checks whether an executable is in PATH or in one of the directories in `more`. */
export function isInPath(program, more = []) {
  return [...(process.env.PATH ?? '').split(delimiter), ...more].some((folder) => {
    try {
      accessSync(join(folder, program), modes.X_OK)
      return true
    } catch {
      return false
    }
  })
}

/** Limit on the captured output of one step. */
const MAX_OUTPUT_CHARS = 1_000_000
