/**
 * Tells when files have changed and are at rest: the configuration, certificates, keys.
 *
 * They are polled, because Kubernetes replaces the files of a Secret by moving a symbolic link above them, which file
 * events do not report. A file that is being written is often valid, and says less than is meant: `render > tls.hcl`
 * empties it first, which would turn TLS off.
 */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type Clock, codeOf, type Timer } from '#base'
import { configError } from './errors.ts'

const LOOK_MS = 2_000
/** After a change, the time to the look that must find the same. */
const REST_MS = 500

/** Files of a directory whose contents count. Of the others only the name does, or a log among them would never rest. */
const READ_IN_DIRECTORY = /\.(json|hcl|pem|crt)$/

/** Who is told about the files. */
export interface FileListener {
  /** Files have changed, and two looks found them the same. */
  changed(): void
  /** Files that had content are empty: no change is told until they have content again, are gone, or were read. */
  emptied(paths: readonly string[]): void
}

/** Files that are followed until `cancel()`. */
export interface FollowedFiles extends Timer {
  /**
   * Has `load` read the files. What it found counts as known, and the files that it names are followed from then on.
   *
   * @throws HanseError CONFIG_FILE_UNREADABLE if it reads because of `changed()`, and a file has changed again since
   */
  read<T extends { readonly files: readonly string[] }>(load: () => T): T
}

/** What a look found, by path. */
type Look = ReadonlyMap<string, FileState>

interface FileState {
  readonly mark: string
  /** Undefined for a directory, and for what cannot be looked at. */
  readonly size?: number
}

/**
 * Follows files, and tells the listener once of each change.
 *
 * @param paths - files and directories; those in a directory count, not those in its directories
 */
export function followFiles(paths: readonly string[], clock: Clock, listener: FileListener): FollowedFiles {
  return new Follower(paths, clock, listener)
}

class Follower implements FollowedFiles {
  readonly #clock: Clock
  readonly #listener: FileListener
  #paths: readonly string[]
  #timer: Timer
  /** As the files were when they were last read; its sizes say which had content. */
  #read: Look
  /** The last state that was told or read, so that each is told once. */
  #known: Look
  #previous: Look
  /** The state that `changed()` was called for, until it is read. */
  #due: Look | undefined

  constructor(paths: readonly string[], clock: Clock, listener: FileListener) {
    this.#clock = clock
    this.#listener = listener
    this.#paths = paths
    this.#read = lookAt(paths)
    this.#known = this.#read
    this.#previous = this.#read
    this.#timer = clock.after(LOOK_MS, () => this.#look())
  }

  cancel(): void {
    this.#timer.cancel()
  }

  read<T extends { readonly files: readonly string[] }>(load: () => T): T {
    const due = this.#due
    this.#due = undefined
    const before = lookAt(this.#paths)
    const loaded = load()
    const file = due && firstDifference(due, lookAt(this.#paths))
    if (file !== undefined) {
      throw configError('CONFIG_FILE_UNREADABLE', {
        file,
        reason: 'it is being written, and is read when it is at rest',
      })
    }
    this.#paths = loaded.files
    // The earlier look counts where there is one: what changed during the reading is still to be told.
    this.#read = new Map([...lookAt(loaded.files)].map(([path, state]) => [path, before.get(path) ?? state]))
    this.#known = this.#read
    return loaded
  }

  #look(): void {
    const now = lookAt(this.#paths)
    const isNew = firstDifference(now, this.#known) !== undefined
    const isAtRest = firstDifference(now, this.#previous) === undefined
    this.#previous = now
    this.#timer = this.#clock.after(isNew && !isAtRest ? REST_MS : LOOK_MS, () => this.#look())
    if (!isNew || !isAtRest) return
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

function firstDifference(left: Look, right: Look): string | undefined {
  return [...left.keys(), ...right.keys()].find((path) => left.get(path)?.mark !== right.get(path)?.mark)
}

function lookAt(paths: readonly string[]): Look {
  return new Map(paths.flatMap((path) => statesOf(path, true)))
}

/** A path that cannot be read counts as changed, too: reading it says why. */
function statesOf(path: string, enter: boolean): [string, FileState][] {
  try {
    const stat = statSync(path)
    if (!stat.isDirectory()) return [[path, { mark: `${stat.ino} ${stat.size} ${stat.mtimeMs}`, size: stat.size }]]
    // A directory within a directory is not followed; its time changes whenever Kubernetes replaces what is in it.
    if (!enter) return []
    const names = readdirSync(path).sort()
    const read = names.filter((name) => READ_IN_DIRECTORY.test(name))
    return [[path, { mark: names.join('/') }], ...read.flatMap((name) => statesOf(join(path, name), false))]
  } catch (error) {
    return [[path, { mark: `${codeOf(error)}` }]]
  }
}
