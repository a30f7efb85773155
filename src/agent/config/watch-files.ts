/**
 * Watches configuration, certificate and key files, and reports a change once the files are stable (debounce).
 *
 * The files are polled, because Kubernetes updates a Secret's files by swapping a parent symlink, which file system
 * events do not report. The debounce is needed because a partially written file is often valid but incomplete. For
 * example, `render > tls.hcl` truncates the file first, and loading the empty file would disable TLS.
 */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type Clock, errorCodeOf, type Timer } from '#base'
import { configError } from './errors.ts'

const POLL_INTERVAL_MS = 2_000
/**
 * Delay between the poll that detects a change and a second poll. The change is reported only if both polls find the
 * same file states.
 */
const DEBOUNCE_MS = 500

/**
 * Matches the files in a directory that are watched for content changes. For other files, only the name is tracked.
 * If all contents were watched, a growing log file would keep the debounce from ever finishing.
 */
const WATCHED_FILE_PATTERN = /\.(json|hcl|pem|crt)$/

/** Receives file change notifications. */
export interface FileChangeListener {
  /** Called when files have changed and two consecutive polls have found the same file states. */
  changed(): void
  /**
   * Called when files that had content have become empty. `changed()` is then suspended until those files are refilled,
   * deleted, or loaded by `read()`.
   */
  emptied(paths: readonly string[]): void
}

/** A set of files that is watched until `cancel()`. */
export interface WatchedFiles extends Timer {
  /**
   * Calls `load` to read the files and records their states as the new baseline. From then on, watches the files that
   * `load` returns.
   *
   * @throws HanseError CONFIG_FILE_UNREADABLE if the read was triggered by `changed()` and a file has changed again
   *   since that notification
   */
  read<T extends { readonly files: readonly string[] }>(load: () => T): T
}

/** The state of each file at one poll, by path. */
type FileStates = ReadonlyMap<string, FileState>

interface FileState {
  readonly fingerprint: string
  /** The file size. Undefined for a directory, or if stat failed. */
  readonly size?: number
}

/**
 * Watches files and notifies the listener once per change.
 *
 * @param paths - files and directories; directories are not watched recursively
 */
export function watchFiles(paths: readonly string[], clock: Clock, listener: FileChangeListener): WatchedFiles {
  return new FilePoller(paths, clock, listener)
}

class FilePoller implements WatchedFiles {
  readonly #clock: Clock
  readonly #listener: FileChangeListener
  #paths: readonly string[]
  #timer: Timer
  /** The file states at the last `read()`. The sizes show which files had content at that time. */
  #read: FileStates
  /** The file states that were last reported or read. They are retained so that each change is reported only once. */
  #known: FileStates
  #previous: FileStates
  /** The file states for which `changed()` was last called. The next `read()` clears this field. */
  #due: FileStates | undefined

  constructor(paths: readonly string[], clock: Clock, listener: FileChangeListener) {
    this.#clock = clock
    this.#listener = listener
    this.#paths = paths
    this.#read = statFiles(paths)
    this.#known = this.#read
    this.#previous = this.#read
    this.#timer = clock.after(POLL_INTERVAL_MS, () => this.#poll())
  }

  cancel(): void {
    this.#timer.cancel()
  }

  read<T extends { readonly files: readonly string[] }>(load: () => T): T {
    const due = this.#due
    this.#due = undefined
    const before = statFiles(this.#paths)
    const loaded = load()
    const file = due && firstDifference(due, statFiles(this.#paths))
    if (file !== undefined) {
      throw configError('CONFIG_FILE_UNREADABLE', {
        file,
        reason: 'the file is still being written; it will be read once it stops changing',
      })
    }
    this.#paths = loaded.files
    // Use each file's state from before the read where available, so that a change during the read is still reported.
    this.#read = new Map([...statFiles(loaded.files)].map(([path, state]) => [path, before.get(path) ?? state]))
    this.#known = this.#read
    return loaded
  }

  #poll(): void {
    const now = statFiles(this.#paths)
    const isNew = firstDifference(now, this.#known) !== undefined
    const isStable = firstDifference(now, this.#previous) === undefined
    this.#previous = now
    this.#timer = this.#clock.after(isNew && !isStable ? DEBOUNCE_MS : POLL_INTERVAL_MS, () => this.#poll())
    if (!isNew || !isStable) return
    this.#known = now
    const emptied = [...now.keys()].filter((path) => now.get(path)?.size === 0 && (this.#read.get(path)?.size ?? 0) > 0)
    if (emptied.length > 0) {
      this.#listener.emptied(emptied)
      return
    }
    this.#due = now
    this.#listener.changed()
  }
}

function firstDifference(left: FileStates, right: FileStates): string | undefined {
  return [...left.keys(), ...right.keys()].find((path) => left.get(path)?.fingerprint !== right.get(path)?.fingerprint)
}

function statFiles(paths: readonly string[]): FileStates {
  return new Map(paths.flatMap((path) => statPath(path, true)))
}

/**
 * Returns the state of a file, or of a directory's files. If `stat` fails, the error code becomes the fingerprint. A
 * file that becomes unreadable thus triggers a reload, which reports the error.
 */
function statPath(path: string, enter: boolean): [string, FileState][] {
  try {
    const stat = statSync(path)
    if (!stat.isDirectory())
      return [[path, { fingerprint: `${stat.ino} ${stat.size} ${stat.mtimeMs}`, size: stat.size }]]
    // Skip subdirectories, because a subdirectory's mtime changes whenever Kubernetes replaces its contents.
    if (!enter) return []
    const names = readdirSync(path).sort()
    const read = names.filter((name) => WATCHED_FILE_PATTERN.test(name))
    return [[path, { fingerprint: names.join('/') }], ...read.flatMap((name) => statPath(join(path, name), false))]
  } catch (error) {
    return [[path, { fingerprint: `${errorCodeOf(error)}` }]]
  }
}
